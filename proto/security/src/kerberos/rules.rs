//! Principals, and the `auth_to_local` rules that make user names of them (Java: ZooKeeper's `KerberosName`, Kafka's
//! `KerberosShortNamer`).

use std::sync::Arc;

use proto::java::text::trim;
use proto_runtime::format::java_regex::JavaRegex;

use super::Client;

/// The parts of `name/host@REALM`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Principal<'a> {
    pub name: &'a str,
    pub host: Option<&'a str>,
    pub realm: Option<&'a str>,
}

impl<'a> Principal<'a> {
    /// A text without `@` is a name as a whole. `None`: the text has too many parts.
    pub fn parse(text: &'a str) -> Option<Self> {
        let Some((rest, realm)) = text.split_once('@') else {
            return Some(Self { name: text, host: None, realm: None });
        };
        let mut parts = rest.split('/');
        let principal = Self { name: parts.next()?, host: parts.next(), realm: Some(realm) };
        (parts.next().is_none() && !realm.contains(['@', '/'])).then_some(principal)
    }
}

#[derive(Debug)]
enum Rule {
    /// `DEFAULT`: the first part of a principal of the default realm
    Default,
    Custom(Box<Custom>),
}

/// `RULE:[parts:format](filter)s/from/to/g/L`
#[derive(Debug)]
struct Custom {
    parts: usize,
    format: String,
    filter: Option<JavaRegex>,
    /// pattern, replacement, and the number of matches to replace
    substitution: Option<(JavaRegex, String, usize)>,
    change_case: Option<fn(&str) -> String>,
}

/// Rules in their order. The first one that applies to a principal counts.
#[derive(Debug, Clone)]
pub struct Rules {
    text: String,
    rules: Arc<[Rule]>,
}

impl PartialEq for Rules {
    fn eq(&self, other: &Self) -> bool {
        self.text == other.text
    }
}

impl Eq for Rules {}

impl Default for Rules {
    fn default() -> Self {
        Self { text: "DEFAULT".to_owned(), rules: Arc::new([Rule::Default]) }
    }
}

/// A rule that cannot be read. `rule` is the text from the rule's beginning on.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum RuleError {
    #[error("{rule} is not a rule: write DEFAULT, or one like RULE:[1:$1@$0](.*@REALM)s/@.*//")]
    Syntax { rule: String },
    /// `reason` is from the library of regular expressions.
    #[error("a pattern in {rule} is not valid: {reason}")]
    Pattern { rule: String, reason: String },
}

/// Reason for which a principal has no user name.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum NameError {
    #[error("the principal is neither name@REALM nor name/host@REALM")]
    MalformedPrincipal,
    #[error("no rule applies to the principal")]
    NoRule,
    #[error("${number} in {format} is not a part of the principal")]
    NoSuchPart { number: String, format: String },
    #[error("a rule gives the name {name:?}, which has a / or an @")]
    NotSimple { name: String },
}

fn syntax_error(rule: &str) -> RuleError {
    RuleError::Syntax { rule: rule.to_owned() }
}

/// Takes the text up to `end`, and `end`, off `rest`.
fn take_until<'a>(rest: &mut &'a str, end: char) -> Option<&'a str> {
    let (taken, after) = rest.split_once(end)?;
    *rest = after;
    Some(taken)
}

fn take_prefix(rest: &mut &str, prefix: &str) -> bool {
    let after = rest.strip_prefix(prefix);
    *rest = after.unwrap_or(rest);
    after.is_some()
}

/// Takes the first rule off `rest`.
fn take_rule(rest: &mut &str) -> Result<Rule, RuleError> {
    let whole = *rest;
    if take_prefix(rest, "DEFAULT") {
        return Ok(Rule::Default);
    }
    if !take_prefix(rest, "RULE:[") {
        return Err(syntax_error(whole));
    }

    let part = |rest: &mut &str, end| {
        let taken = take_until(rest, end).map(str::to_owned);
        taken.ok_or_else(|| syntax_error(whole))
    };
    let bad_pattern = |reason| RuleError::Pattern { rule: whole.to_owned(), reason };
    let mut rule = Custom {
        parts: part(rest, ':')?.parse().map_err(|_| syntax_error(whole))?,
        format: part(rest, ']')?,
        filter: None,
        substitution: None,
        change_case: None,
    };

    if take_prefix(rest, "(") {
        rule.filter = Some(JavaRegex::anchored(&part(rest, ')')?).map_err(bad_pattern)?);
    }

    if take_prefix(rest, "s/") {
        let from = JavaRegex::new(&part(rest, '/')?).map_err(bad_pattern)?;
        let to = part(rest, '/')?;
        let count = if take_prefix(rest, "g") { usize::MAX } else { 1 };
        rule.substitution = Some((from, to, count));
    }
    Ok(Rule::Custom(Box::new(rule)))
}

impl Rules {
    /// Reads `zookeeper.security.auth_to_local`: rules with blanks between them.
    pub fn parse_zookeeper(text: &str) -> Result<Self, RuleError> {
        let mut rules = Vec::new();
        let mut rest = trim(text);
        while !rest.is_empty() {
            rules.push(take_rule(&mut rest)?);
            rest = trim(rest);
        }
        let text = text.to_owned();
        let rules = rules.into();
        Ok(Self { text, rules })
    }

    /// Reads the items of `sasl.kerberos.principal.to.local.rules`. A rule can end with `/L` or `/U`.
    pub fn parse_kafka(items: &[String]) -> Result<Self, RuleError> {
        let mut rules = Vec::new();
        for item in items {
            let mut rest = item.as_str();
            let mut rule = take_rule(&mut rest)?;
            match (&mut rule, rest) {
                (_, "") | (Rule::Custom(_), "/") => {}
                (Rule::Custom(rule), "L" | "/L") => rule.change_case = Some(str::to_lowercase),
                (Rule::Custom(rule), "U" | "/U") => rule.change_case = Some(str::to_uppercase),
                _ => return Err(syntax_error(item)),
            }
            rules.push(rule);
        }

        let text = items.join(",");
        let rules = rules.into();
        Ok(Self { text, rules })
    }

    /// The user name of a client.
    pub fn user_of(&self, client: &Client) -> Result<String, NameError> {
        let principal = Principal::parse(&client.principal).ok_or(NameError::MalformedPrincipal)?;
        self.short_name(principal, &client.default_realm)
    }

    /// The user name of a principal.
    pub fn short_name(
        &self,
        principal: Principal<'_>,
        default_realm: &str,
    ) -> Result<String, NameError> {
        let Some(realm) = principal.realm else {
            return Ok(principal.name.to_owned());
        };

        let values: Vec<&str> = [realm, principal.name].into_iter().chain(principal.host).collect();
        for rule in self.rules.iter() {
            let name = match rule {
                Rule::Default => (realm == default_realm).then(|| principal.name.to_owned()),
                Rule::Custom(rule) => rule.apply(&values)?,
            };
            match name {
                Some(name) if name.contains(['/', '@']) => {
                    return Err(NameError::NotSimple { name });
                }
                Some(name) => return Ok(name),
                None => {}
            }
        }
        Err(NameError::NoRule)
    }
}

impl Custom {
    /// `values` are the realm and the parts of the principal: `$0`, `$1`, `$2`.
    fn apply(&self, values: &[&str]) -> Result<Option<String>, NameError> {
        if values.len() - 1 != self.parts {
            return Ok(None);
        }

        let mut pieces = self.format.split('$');
        let mut name = pieces.next().unwrap_or_default().to_owned();
        for piece in pieces {
            let (number, rest) =
                piece.split_at(piece.bytes().take_while(u8::is_ascii_digit).count());
            let value = number.parse().ok().and_then(|at: usize| values.get(at));
            let missing =
                || NameError::NoSuchPart { number: number.to_owned(), format: self.format.clone() };
            name.push_str(value.ok_or_else(missing)?);
            name.push_str(rest);
        }

        if self.filter.as_ref().is_some_and(|filter| !filter.is_match(&name)) {
            return Ok(None);
        }

        if let Some((from, to, count)) = &self.substitution {
            name = from.replace(&name, to, *count);
        }

        Ok(Some(match self.change_case {
            Some(change) => change(&name),
            None => name,
        }))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn name(rules: &Rules, principal: &str) -> Option<String> {
        rules.short_name(Principal::parse(principal)?, "LAB").ok()
    }

    fn kafka(text: &str) -> Result<Rules, RuleError> {
        Rules::parse_kafka(&text.split(',').map(str::to_owned).collect::<Vec<_>>())
    }

    #[test]
    fn first_rule_that_applies_gives_the_name() {
        let all = [
            r"RULE:[1:$1@$0](.*@FARM)s/@.*//",
            r"RULE:[2:$1;$2](.*;admin)s/(\w+);.*/$1_root/",
            "RULE:[2:$1](a+)s/a/b/",
            "RULE:[1:$1](c+)s/c/d/g",
            "RULE:[1:$1@$0](.*@RAW)",
            "DEFAULT",
        ];
        let zookeeper = Rules::parse_zookeeper(&format!(" {}\n", all.join(" \n "))).unwrap();
        for rules in [zookeeper, kafka(&all.join(",")).unwrap()] {
            for (principal, expected) in [
                ("bob@FARM", Some("bob")),
                ("bob/host@FARM", None),
                ("bob/admin@FARM", Some("bob_root")),
                ("aaa/host@X", Some("baa")),
                ("ccc@X", Some("ddd")),
                ("bob@RAW", None),
                ("zoë/host@LAB", Some("zoë")),
                ("a/b", Some("a/b")),
                ("a/b/c@LAB", None),
                ("a@b@LAB", None),
            ] {
                assert_eq!(name(&rules, principal).as_deref(), expected, "{principal}");
            }
        }
    }

    #[test]
    fn only_kafka_changes_the_case() {
        for (rule, expected) in [
            ("RULE:[1:$1]/L", "bob"),
            ("RULE:[1:$1](B.*)s/b/x/U", "BOX"),
            ("RULE:[1:$1]s/B/R/g/L", "rob"),
        ] {
            assert_eq!(name(&kafka(rule).unwrap(), "Bob@X").unwrap(), expected);
            assert!(Rules::parse_zookeeper(rule).is_err(), "{rule}");
        }
    }

    #[test]
    fn malformed_rules_are_refused() {
        for rule in [
            "default",
            "DEFAULT/L",
            "RULE:[:$1]",
            "RULE:[1:$1",
            "RULE:[1:$1](a",
            "RULE:[1:$1]([)",
            "RULE:[1:$1]s/a/b",
        ] {
            assert!(kafka(rule).is_err(), "{rule}");
            assert!(Rules::parse_zookeeper(rule).is_err(), "{rule}");
        }
        for rule in ["RULE:[1:$2]", "RULE:[1:$]"] {
            assert_eq!(name(&kafka(rule).unwrap(), "bob@LAB"), None);
        }
    }
}
