//! Secrets that a mistake has put into a harmless value of the configuration, such as a path. Any line may quote that value.

use std::borrow::Cow;
use std::sync::OnceLock;

/// Texts with a secret, each with the text that is shown instead.
static REPLACEMENTS: OnceLock<Vec<(String, String)>> = OnceLock::new();

/// Replaces these texts in all later lines. A process has one configuration, so only the first list that is not empty
/// applies.
pub fn hide(replacements: Vec<(String, String)>) {
    if !replacements.is_empty() {
        let _ = REPLACEMENTS.set(replacements);
    }
}

/// Returns a message without the texts that were given to [`hide`].
pub fn without_hidden(message: &str) -> Cow<'_, str> {
    let mut message = Cow::Borrowed(message);
    for (secret, shown) in REPLACEMENTS.get().into_iter().flatten() {
        if message.contains(secret) {
            message = message.replace(secret, shown).into();
        }
    }
    message
}
