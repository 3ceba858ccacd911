//! `ssl.principal.mapping.rules`: from a certificate's distinguished name to a user. Mirrors
//! org.apache.kafka.common.security.ssl.SslPrincipalMapper.

use proto_runtime::format::java_regex::JavaRegex;

/// Rules in their order; the first that matches counts.
#[derive(Debug)]
pub struct PrincipalRules(Vec<Rule>);

#[derive(Debug)]
enum Rule {
    /// The name as it is.
    Default,
    Replace(Box<Replacement>),
}

/// `RULE:PATTERN/REPLACEMENT/`, with `L` or `U` behind it for the letter case.
#[derive(Debug)]
struct Replacement {
    whole: JavaRegex,
    pattern: JavaRegex,
    replacement: String,
    case: Case,
}

#[derive(Debug, Clone, Copy)]
enum Case {
    Kept,
    Lower,
    Upper,
}

/// A rule that cannot be read. `reason` is from the library of regular expressions.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum MappingRuleError {
    #[error(
        "Invalid rule: `{rule}` is neither DEFAULT nor RULE:PATTERN/REPLACEMENT/ with L or U behind it"
    )]
    Syntax { rule: String },
    #[error("Invalid rule, unmatched substring: `{rest}`")]
    TrailingText { rest: String },
    #[error("Invalid rule: the pattern `{pattern}`: {reason}")]
    Pattern { pattern: String, reason: String },
    #[error("Invalid rule: the replacement `{replacement}`: {reason}")]
    Replacement { replacement: String, reason: String },
}

impl PrincipalRules {
    pub fn parse(value: &str) -> Result<Self, MappingRuleError> {
        let mut rules = Vec::new();
        let mut rest = value.trim_start();
        while !rest.is_empty() {
            let (rule, after) = parse_rule(rest)?;
            rules.extend(rule);
            let after = after.trim_start();
            rest = match after.strip_prefix(',') {
                Some(next) => next.trim_start(),
                None if after.is_empty() => after,
                None => {
                    return Err(MappingRuleError::TrailingText { rest: after.to_owned() });
                }
            };
        }
        Ok(Self(rules))
    }

    /// The user's name. A client whose name no rule matches is refused.
    pub fn apply(&self, distinguished_name: &str) -> Option<String> {
        self.0.iter().find_map(|rule| rule.apply(distinguished_name))
    }
}

/// The rule in front, `None` for an empty one, and the text after it.
fn parse_rule(text: &str) -> Result<(Option<Rule>, &str), MappingRuleError> {
    if text.starts_with(',') {
        return Ok((None, text));
    }
    if let Some(after) = text.strip_prefix("DEFAULT") {
        return Ok((Some(Rule::Default), after));
    }

    let parts = text.strip_prefix("RULE:").and_then(|rest| {
        let (pattern, rest) = split_at_slash(rest)?;
        let (replacement, rest) = split_at_slash(rest)?;
        Some((pattern, replacement, rest))
    });
    let Some((pattern, replacement, after)) = parts else {
        return Err(MappingRuleError::Syntax { rule: text.to_owned() });
    };

    let (case, after) = match after.as_bytes().first() {
        Some(b'L') => (Case::Lower, &after[1..]),
        Some(b'U') => (Case::Upper, &after[1..]),
        _ => (Case::Kept, after),
    };
    let bad_pattern = |reason| MappingRuleError::Pattern { pattern: pattern.to_owned(), reason };
    let rule = Replacement {
        whole: JavaRegex::anchored(pattern).map_err(bad_pattern)?,
        pattern: JavaRegex::new(pattern).map_err(bad_pattern)?,
        replacement: replacement.to_owned(),
        case,
    };
    let checked = rule.pattern.check_replacement(replacement);
    checked.map_err(|reason| MappingRuleError::Replacement {
        replacement: replacement.to_owned(),
        reason,
    })?;
    Ok((Some(Rule::Replace(Box::new(rule))), after))
}

/// Splits at the first `/` without `\` in front.
fn split_at_slash(text: &str) -> Option<(&str, &str)> {
    let mut escaped = false;
    let at = text.find(|c| {
        let found = c == '/' && !escaped;
        escaped = c == '\\' && !escaped;
        found
    })?;
    Some((&text[..at], &text[at + 1..]))
}

impl Rule {
    fn apply(&self, name: &str) -> Option<String> {
        let rule = match self {
            Self::Default => return Some(name.to_owned()),
            Self::Replace(rule) => rule,
        };
        if !rule.whole.is_match(name) {
            return None;
        }

        let replaced = rule.pattern.replace_all(name, &rule.replacement);
        Some(match rule.case {
            Case::Kept => replaced,
            Case::Lower => replaced.to_lowercase(),
            Case::Upper => replaced.to_uppercase(),
        })
    }
}
