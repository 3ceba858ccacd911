//! The one definition of a secret, for both services and all tools. No log, report or page shows one.

use proto::java::properties::{Properties, Property};

/// Text that is shown for a secret.
pub const HIDDEN: &str = "[hidden]";

/// Parts of the names of secrets, in lower case.
const PARTS: [&str; 18] = [
    "password",
    "passwd",
    "passphrase",
    "secret",
    "jaas",
    "credential",
    "superdigest",
    "scram-sha",
    "hmac",
    "keystore.key",
    "master.key",
    "private.key",
    "access.token",
    "refresh.token",
    ".bearer.token",
    "client.assertion",
    // Kafka treats these two as passwords.
    "keystore.certificate.chain",
    "truststore.certificates",
];

/// Endings of keys that say where a secret is, whose it is, or how it is encrypted.
const HARMLESS_ENDINGS: [&str; 6] =
    ["path", ".location", ".client.id", ".algorithm", ".iterations", ".length"];

/// Prefix of the options of a JAAS entry that have a user's password.
const JAAS_USER: &str = "user_";

/// Shorter words of a secret are hidden only as a part of the whole.
const MIN_WORD_BYTES: usize = 4;

/// Whether the value of this key is a secret. The key may have any prefix.
pub fn is_secret(key: &str) -> bool {
    let key = key.to_ascii_lowercase();
    let is_harmless = HARMLESS_ENDINGS.iter().any(|end| key.ends_with(end));
    key.starts_with(JAAS_USER) || mentions_secret(&key) && !is_harmless
}

/// Whether a text names a secret anywhere, so that it may quote one.
pub fn mentions_secret(text: &str) -> bool {
    let text = text.to_ascii_lowercase();
    text.contains(JAAS_USER) || PARTS.iter().any(|part| text.contains(part))
}

fn is_key_character(c: char) -> bool {
    c.is_ascii_alphanumeric() || "._-".contains(c)
}

/// Whether the last word of a key names a secret. A host or a path such as `secrets.example.org` only has one inside.
fn ends_with_secret(key: &str) -> bool {
    let key = key.to_ascii_lowercase();
    let mut endings = PARTS.iter().chain(&[".key", "jaas.config"]);
    endings.any(|ending| key.ends_with(ending))
}

/// Returns the value of a secret key inside this text. Java's files separate the two by `=`, `:` or white space.
fn joined_secret(text: &str) -> Option<&str> {
    text.match_indices(['=', ':', ' ', '\t', '\x0c']).find_map(|(at, separator)| {
        let key = text[..at].trim_end().rsplit(|c| !is_key_character(c)).next()?;
        let rest = text[at + 1..].trim();
        if !is_secret(key) {
            return None;
        }

        let is_setting = match separator {
            "=" => true,
            // `USER_FACING:SSL` is a listener.
            _ if !key.contains('.') => false,
            // `secrets.example.org:2181` is an address.
            ":" => {
                ends_with_secret(key) || !rest.starts_with(|c: char| c.is_ascii_digit() || c == '/')
            }
            _ => ends_with_secret(key) && !rest.starts_with(['=', ':']),
        };
        is_setting.then_some(rest)
    })
}

/// Returns the secret in the value of a harmless key: a line that a backslash has joined to it, a comment behind it, or the
/// password of a URL.
fn embedded_secret(value: &str) -> Option<&str> {
    let joined = joined_secret(value);
    let comment = || {
        let comment = value.split_once('#')?.1;
        mentions_secret(comment).then(|| comment.trim())
    };
    let of_url = || {
        let authority = value.split_once("://")?.1.split('/').next()?;
        Some(authority.rsplit_once('@')?.0.split_once(':')?.1)
    };

    // A provider's variable names a secret, and does not have it.
    let is_variable = value.starts_with("${") && value.ends_with('}');
    let joined = if is_variable { None } else { joined };
    let secret = joined.or_else(comment).or_else(of_url);
    secret.filter(|secret| !secret.is_empty())
}

/// Returns a value as messages show it.
pub fn shown_value(key: &str, value: &str) -> String {
    if is_secret(key) { HIDDEN.to_owned() } else { hide_embedded(value, [value]) }
}

/// Returns a message about a configuration without the secrets that are embedded in its `values`.
pub fn hide_embedded<'a>(message: &str, values: impl IntoIterator<Item = &'a str>) -> String {
    let mut message = message.to_owned();
    for secret in values.into_iter().filter_map(embedded_secret) {
        // A message may quote one element of a list, also in capitals.
        let words = secret.split([' ', '\t', ',', ';', ':', '"', '\'']);
        let words = words.filter(|word| word.len() >= MIN_WORD_BYTES && !mentions_secret(word));
        for part in [secret].into_iter().chain(words) {
            message = message.replace(part, HIDDEN);
            message = message.replace(&part.to_uppercase(), HIDDEN);
        }
    }
    message
}

/// Keeps the secrets that are embedded in these values out of all later log lines.
pub fn hide_in_logs<'a>(values: impl IntoIterator<Item = &'a str>) {
    proto_runtime::logging::hide(values.into_iter().flat_map(replacements).collect());
}

/// The texts by which a line gives away the secret in a value, each with its replacement. They begin before the secret,
/// because a password may also be a common word.
fn replacements(value: &str) -> Vec<(String, String)> {
    const CONTEXT_CHARS: usize = 4;
    let Some(secret) = embedded_secret(value) else {
        return Vec::new();
    };
    let before = &value[..secret.as_ptr().addr() - value.as_ptr().addr()];
    let start = before.char_indices().nth_back(CONTEXT_CHARS - 1);
    let context = &before[start.map_or(0, |(at, _)| at)..];
    // A line may quote one element of a list.
    let element = secret.split_once(',').map(|(first, _)| first).filter(|first| !first.is_empty());
    let replace = |part| (format!("{context}{part}"), format!("{context}{HIDDEN}"));
    [secret].into_iter().chain(element).map(replace).collect()
}

/// Returns the values of a file's harmless keys, for [`hide_embedded`].
pub fn harmless_values(file: &Properties) -> impl Iterator<Item = &str> {
    let harmless = file.iter().filter(|property| !is_secret(&property.key));
    harmless.map(|property| property.value.as_str())
}

/// Returns the secret that comes before this line of a file.
pub fn preceding_secret<'a>(file: &'a Properties, property: &Property) -> Option<&'a Property> {
    let repeated = file.repeated().iter().map(|one| (one.ignored, &one.key));
    let lines = file.iter().map(|one| (one.line, &one.key)).chain(repeated);
    let (_, previous) = lines.filter(|(line, _)| *line < property.line).max()?;
    if is_secret(previous) { file.get(previous) } else { None }
}

/// Whether an unknown key may be a secret, or a part of one, that has slipped onto a line of its own. Messages name only
/// the line of such a key.
pub fn may_be_slipped(file: &Properties, key: &str) -> bool {
    let Some(property) = file.get(key) else {
        return false;
    };
    let has_value = !property.value.trim().trim_matches('=').is_empty();
    let is_dotted = key.contains('.') && key.starts_with(|c: char| c.is_ascii_lowercase());
    let continues_secret = preceding_secret(file, property)
        .is_some_and(|secret| secret.value.trim().is_empty() || !is_dotted);
    !has_value || !key.chars().all(is_key_character) || continues_secret
}

/// Returns a command line for a message. It ends with the first argument that names a secret, because a shell splits a
/// secret with blanks into several.
pub fn shown_arguments(arguments: &[String]) -> String {
    let harmless = arguments.iter().take_while(|one| !mentions_secret(one));
    let mut shown: Vec<&str> = harmless.map(String::as_str).collect();
    if shown.len() < arguments.len() {
        shown.push(HIDDEN);
    }
    shown.join(" ")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn keys_about_secrets_are_harmless() {
        for key in ["ssl.keyStore.password", "user_alice", "oauth.client.secret"] {
            assert!(is_secret(key), "{key}");
        }
        for key in ["ssl.keyStore.passwordPath", "password.encoder.iterations"] {
            assert!(!is_secret(key), "{key}");
        }
    }

    #[test]
    fn secrets_inside_other_values_are_hidden() {
        for (value, shown) in [
            ("/assl.key.password=a b", "/assl.key.password=[hidden]"),
            ("/a # the password is plum", "/a # [hidden]"),
            ("https://me:plum@idp/keys", "https://me:[hidden]@idp/keys"),
        ] {
            assert_eq!(shown_value("key", value), shown);
        }
        for value in ["/etc/secrets/a", "secrets.lab:2181", "USER_A:SSL", "${file:/secrets:id}"] {
            assert_eq!(shown_value("key", value), value);
        }
    }

    #[test]
    fn joined_password_is_hidden_behind_each_separator() {
        for key in ["ssl.key.password", "sasl.jaas.config", "delegation.token.secret.key"] {
            for separator in ["=", " = ", ":", ": ", " : ", " ", "\t", "  "] {
                for password in ["4711Plum", "/Plum", "Plum", "4711"] {
                    let line = format!("east{key}{separator}");
                    let shown = shown_value("broker.rack", &format!("{line}{password}"));
                    assert_eq!(shown, format!("{line}{HIDDEN}"));
                }
            }
        }
    }

    #[test]
    fn log_lines_lose_a_joined_secret_and_keep_the_same_word_elsewhere() {
        let pair = |secret: &str| (secret.to_owned(), "ord=[hidden]".to_owned());
        assert_eq!(
            replacements("/assl.key.password=kafka,2"),
            [pair("ord=kafka,2"), pair("ord=kafka")]
        );
        assert!(replacements("/etc/secrets/a").is_empty());
    }

    #[test]
    fn slipped_lines_are_told_from_unknown_keys() {
        let text = "a.password=\nmy.plum=1\nb.password=x\nsecond half\nb.secret=y\nsome.key=1\nMIIB==\nother=1";
        let file = Properties::parse("f", text.as_bytes()).unwrap();
        let slipped = ["my.plum", "second", "some.key", "MIIB", "other"];
        let slipped = slipped.map(|key| may_be_slipped(&file, key));
        assert_eq!(slipped, [true, true, false, true, false]);
    }
}
