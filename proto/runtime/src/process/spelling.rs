//! The spellings of jopt-simple and argparse4j that clap does not have: one hyphen, and a value that begins with a hyphen.

/// The values that an option takes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Takes {
    /// Java ignores the value of `--list=x`.
    Nothing,
    /// clap decides about the next argument.
    Optional,
    One,
    Many,
}

/// Returns the text behind the one or two hyphens of an option.
pub fn option_text(arg: &str) -> Option<&str> {
    let text = arg.strip_prefix('-').filter(|rest| !rest.is_empty())?;
    Some(text.strip_prefix('-').unwrap_or(text))
}

/// Rewrites each option to `--name` or `--name=value`. `look_up` gets a name as it was typed, and returns the one for clap.
pub fn respell(
    args: impl IntoIterator<Item = String>,
    look_up: impl Fn(&str) -> (String, Takes),
) -> Vec<String> {
    let mut args = args.into_iter().peekable();
    let mut all = Vec::new();
    while let Some(arg) = args.next_if(|arg| arg != "--") {
        let Some(text) = option_text(&arg) else {
            all.push(arg);
            continue;
        };

        let (typed, joined) = text.split_once('=').unzip();
        let (name, takes) = look_up(typed.unwrap_or(text));
        let value = match takes {
            Takes::Nothing => None,
            Takes::Optional => joined.map(str::to_owned),
            Takes::One | Takes::Many => joined.map(str::to_owned).or_else(|| args.next()),
        };
        all.push(value.map_or_else(|| format!("--{name}"), |value| format!("--{name}={value}")));

        // For clap a joined value is the last one.
        while let Some(value) = args.next_if(|it| takes == Takes::Many && option_text(it).is_none())
        {
            all.push(format!("--{name}={value}"));
        }
    }

    all.extend(args);
    all
}
