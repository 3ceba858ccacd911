//! JAAS configuration: the files that `java.security.auth.login.config` names, and the values of `sasl.jaas.config`.
//! Mirrors the JDK's `ConfigFile` and Kafka's `JaasConfig`, which share the JDK's `StreamTokenizer`.
//!
//! Options are passwords, and a missing quote makes a name of a part of one. So no error and no `Debug` output has text
//! of the configuration in it, except the name of a property that `may_name_property` admits.

use std::collections::BTreeMap;
use std::fmt;
use std::iter::Peekable;
use std::str::Chars;
use std::sync::Arc;

/// Options of login modules that hold a user's password begin so.
const USER_PREFIX: &str = "user_";

/// The path in a value of `java.security.auth.login.config`: `=` and `file:` may stand before it.
pub fn path_of(location: &str) -> &str {
    let path = location.strip_prefix('=').unwrap_or(location);
    path.strip_prefix("file:").unwrap_or(path)
}

/// A configuration that Java would refuse, or take for something else than was meant.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{file}, line {line}: {cause}")]
pub struct JaasError {
    pub file: Arc<str>,
    pub line: u32,
    pub cause: JaasCause,
}

#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum JaasCause {
    #[error("a section must begin with its name and {{, as in: Server {{")]
    Section,
    #[error("the name of a login module is missing, or a section does not end with }};")]
    Module,
    #[error("after a login module comes one of required, requisite, sufficient, optional")]
    Flag,
    #[error(
        "options are written NAME=\"VALUE\", without commas, and ; ends the last one. Is a quote or a ; missing?"
    )]
    Option,
    #[error(
        "the value of an option is missing or has no quotes: only letters, _, $ and - can do without"
    )]
    Value,
    #[error(
        "the value ends without a ;. If it continues on the next line, end this line with a backslash and no blank behind it"
    )]
    Unfinished,
    #[error("a section must end with }};")]
    SectionEnd,
    #[error(
        "this section has the name of an earlier one: give all its login modules to one of them"
    )]
    RepeatedSection,
    #[error(
        "a value has ${{...}} with a property that is not set. Its name is not shown, because it may be a part of a password"
    )]
    UnknownProperty,
    #[error("the property ${{{0}}} is not set: add -D{0}=VALUE to the Java options")]
    NamedUnknownProperty(String),
    #[error("a value is empty because the property in its ${{...}} is")]
    EmptyProperty,
    #[error("the login module is missing")]
    NoModule,
    #[error("something follows the ; of the login module, and only one module is allowed")]
    SeveralModules,
    #[error("# begins no comment here: write // before a comment, and quotes around a value")]
    HashComment,
    #[error(
        "the line has a no-break space or an invisible character, as text from a web page may: type it again"
    )]
    InvisibleCharacter,
}

/// A login module without the options that it needs. Each text continues a sentence about its section.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum ModuleError {
    #[error("has no username=\"...\" or no password=\"...\"")]
    Password,
    #[error(
        "needs useKeyTab=true with keyTab=\"...\" and principal=\"...\", or useTicketCache=true, for Kerberos"
    )]
    KerberosClient,
    #[error("needs useKeyTab=true with keyTab=\"...\" and principal=\"...\" for Kerberos")]
    KerberosServer,
}

/// Weight of a login module's result (`LoginModuleControlFlag`).
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ControlFlag {
    Required,
    Requisite,
    Sufficient,
    Optional,
}

impl ControlFlag {
    fn parse(text: &str) -> Option<Self> {
        [
            ("required", Self::Required),
            ("requisite", Self::Requisite),
            ("sufficient", Self::Sufficient),
            ("optional", Self::Optional),
        ]
        .into_iter()
        .find_map(|(name, flag)| text.eq_ignore_ascii_case(name).then_some(flag))
    }
}

/// One login module with its options (`AppConfigurationEntry`).
#[derive(Clone, PartialEq, Eq)]
pub struct LoginModule {
    pub class: String,
    pub flag: ControlFlag,
    options: BTreeMap<String, String>,
}

impl LoginModule {
    pub fn option(&self, name: &str) -> Option<&str> {
        self.options.get(name).map(String::as_str)
    }

    pub fn options(&self) -> impl Iterator<Item = (&str, &str)> {
        self.options.iter().map(|(name, value)| (&**name, &**value))
    }

    /// Names and passwords of the options `user_NAME="PASSWORD"`.
    pub fn users(&self) -> impl Iterator<Item = (&str, &str)> {
        self.options().filter_map(|(name, value)| Some((name.strip_prefix(USER_PREFIX)?, value)))
    }

    /// A warning about the quotes and spaces of a web page. Java takes them for a part of a name or a value too.
    pub fn pasted_text_warning(&self) -> Option<&'static str> {
        let mut names = self.options.keys().chain([&self.class]);
        if names.any(|name| name.contains(is_invisible))
            || self.options.values().any(|value| value.trim_matches(is_invisible) != value)
        {
            return Some(
                "a login module has a no-break space or an invisible character, which becomes a part of a name or a value: \
                 type its lines again",
            );
        }

        const CURLY: [char; 8] = ['“', '”', '„', '‘', '’', '‚', '«', '»'];

        let is_quoted = |value: &String| value.starts_with(CURLY) && value.ends_with(CURLY);
        let warning = "an option of a login module has curly quotes, which become a part of its value: type \" instead";
        self.options.values().any(is_quoted).then_some(warning)
    }

    /// The password in `user_NAME="PASSWORD"`.
    pub fn password_of(&self, user: &str) -> Option<&str> {
        self.option(&format!("{USER_PREFIX}{user}"))
    }
}

impl fmt::Debug for LoginModule {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("LoginModule")
            .field("class", &self.class)
            .field("flag", &self.flag)
            .field("options", &self.options.len())
            .finish()
    }
}

/// The sections of a JAAS file.
#[derive(Debug, Clone, Default)]
pub struct JaasFile {
    sections: BTreeMap<String, Vec<LoginModule>>,
}

impl JaasFile {
    /// Reads the text of a file. `file` is its name for messages, and `property` has the values for `${NAME}`.
    pub fn parse(
        file: &str,
        text: &str,
        property: impl Fn(&str) -> Option<String>,
    ) -> Result<Self, JaasError> {
        let mut parser = Parser::new(file, text, Dialect::File);
        let mut sections = BTreeMap::new();
        while parser.token != Token::End {
            let line = parser.line;
            // Java reads over a section whose name is a number or a symbol.
            let name = match parser.next_token() {
                Token::Text(name, _) => name,
                _ => String::new(),
            };

            parser.expect('{', JaasCause::Section)?;
            let mut modules = Vec::new();
            while parser.token != Token::Other('}') {
                modules.push(parser.parse_module(&property)?);
            }

            parser.next_token();
            parser.expect(';', JaasCause::SectionEnd)?;
            if sections.insert(name, modules).is_some() {
                return Err(parser.error_at(line, JaasCause::RepeatedSection));
            }
        }
        Ok(Self { sections })
    }

    /// The login modules of a section. One without any is missing to Java.
    pub fn section(&self, name: &str) -> Option<&[LoginModule]> {
        let modules = self.sections.get(name)?;
        (!modules.is_empty()).then_some(modules)
    }
}

/// Reads the value of `sasl.jaas.config`, which is one login module. `key` names it in messages.
pub fn parse_value(key: &str, text: &str) -> Result<LoginModule, JaasError> {
    let mut parser = Parser::new(key, text, Dialect::Value);
    if !matches!(parser.token, Token::Text(..)) {
        return Err(parser.error(JaasCause::NoModule));
    }

    let module = parser.parse_module(&|_: &str| None).map_err(|error| {
        let is_cut_off = parser.token == Token::End && !text.trim_end().ends_with(';');
        match error.cause {
            JaasCause::Option if is_cut_off => parser.error(JaasCause::Unfinished),
            _ => error,
        }
    })?;
    match parser.token {
        Token::End => Ok(module),
        _ => Err(parser.error(JaasCause::SeveralModules)),
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Dialect {
    /// `ConfigFile`: `*` may stand in words, only `"` quotes, and values have `${...}`.
    File,
    /// `JaasConfig`: `'` quotes too.
    Value,
}

#[derive(Debug, Clone, PartialEq, Eq)]
enum Token {
    /// With the quote around it.
    Text(String, Option<char>),
    Number,
    Other(char),
    End,
}

/// A parser that looks one token ahead, as both of Java's do.
struct Parser<'a> {
    file: &'a str,
    tokens: Tokens<'a>,
    token: Token,
    /// where `token` begins
    line: u32,
    /// the first token that means something else than it seems to, with its line: the likely cause of an error behind it
    suspect: Option<(u32, JaasCause)>,
}

impl<'a> Parser<'a> {
    fn new(file: &'a str, text: &'a str, dialect: Dialect) -> Self {
        let mut parser = Self {
            file,
            tokens: Tokens { text: text.chars().peekable(), line: 1, dialect },
            token: Token::End,
            line: 1,
            suspect: None,
        };
        parser.next_token();
        parser
    }

    fn next_token(&mut self) -> Token {
        let token = self.tokens.next_token(&mut self.line);
        let cause = match &token {
            Token::Other('#') => Some(JaasCause::HashComment),
            Token::Text(word, None) if word.contains(is_invisible) => {
                Some(JaasCause::InvisibleCharacter)
            }
            _ => None,
        };
        self.suspect = self.suspect.take().or(cause.map(|cause| (self.line, cause)));
        std::mem::replace(&mut self.token, token)
    }

    fn error(&self, cause: JaasCause) -> JaasError {
        let (line, cause) = self.suspect.clone().unwrap_or((self.line, cause));
        self.error_at(line, cause)
    }

    fn error_at(&self, line: u32, cause: JaasCause) -> JaasError {
        let file = self.file.into();
        JaasError { file, line, cause }
    }

    fn expect(&mut self, symbol: char, cause: JaasCause) -> Result<(), JaasError> {
        if self.token != Token::Other(symbol) {
            return Err(self.error(cause));
        }
        self.next_token();
        Ok(())
    }

    fn expect_text(&mut self, cause: JaasCause) -> Result<String, JaasError> {
        let error = self.error(cause);
        match self.next_token() {
            Token::Text(_, Some('\'')) if self.tokens.dialect == Dialect::File => Err(error),
            Token::Text(text, _) => Ok(text),
            _ => Err(error),
        }
    }

    /// `CLASS FLAG NAME=VALUE ... ;`
    fn parse_module(
        &mut self,
        property: &dyn Fn(&str) -> Option<String>,
    ) -> Result<LoginModule, JaasError> {
        let class = self.expect_text(JaasCause::Module)?;
        let error = self.error(JaasCause::Flag);
        let flag = ControlFlag::parse(&self.expect_text(JaasCause::Flag)?).ok_or(error)?;
        let mut options = BTreeMap::new();
        while self.token != Token::Other(';') {
            let name = self.expect_text(JaasCause::Option)?;
            self.expect('=', JaasCause::Option)?;
            let line = self.line;
            let mut value = self.expect_text(JaasCause::Value)?;
            if self.tokens.dialect == Dialect::File && !value.is_empty() {
                value = expand(&value, property).map_err(|unknown| {
                    let cause = if may_name_property(unknown, &name, &value) {
                        JaasCause::NamedUnknownProperty(unknown.to_owned())
                    } else {
                        JaasCause::UnknownProperty
                    };
                    self.error_at(line, cause)
                })?;
                if value.is_empty() {
                    return Err(self.error_at(line, JaasCause::EmptyProperty));
                }
            }
            options.insert(name, value);
        }

        self.next_token();
        Ok(LoginModule { class, flag, options })
    }
}

/// `java.io.StreamTokenizer`, as both parsers set it up.
struct Tokens<'a> {
    text: Peekable<Chars<'a>>,
    line: u32,
    dialect: Dialect,
}

impl Tokens<'_> {
    /// The next token; `began` becomes its line.
    fn next_token(&mut self, began: &mut u32) -> Token {
        loop {
            *began = self.line;
            let Some(c) = self.next_char() else {
                return Token::End;
            };

            match c {
                '\0'..=' ' => {}
                '/' => self.skip_comment(),
                '"' | '\'' => return Token::Text(self.read_quoted(c), Some(c)),
                '0'..='9' | '.' => {
                    self.skip_number();
                    return Token::Number;
                }
                '-' if self.text.peek().is_some_and(|c| is_of_number(*c)) => {
                    self.skip_number();
                    return Token::Number;
                }
                '-' => return Token::Other('-'),
                c if is_of_word(c, self.dialect) => {
                    let mut word = String::from(c);
                    let goes_on =
                        |c: &char| *c == '-' || is_of_number(*c) || is_of_word(*c, self.dialect);
                    while let Some(c) = self.text.next_if(goes_on) {
                        word.push(c);
                    }
                    return Token::Text(word, None);
                }
                c => return Token::Other(c),
            }
        }
    }

    /// Counts lines, which end with `\n`, `\r` or both.
    fn next_char(&mut self) -> Option<char> {
        let c = self.text.next()?;
        if c == '\n' || c == '\r' && self.text.peek() != Some(&'\n') {
            self.line += 1;
        }
        Some(c)
    }

    fn skip_number(&mut self) {
        while self.text.next_if(|c| is_of_number(*c)).is_some() {}
    }

    /// A single `/` begins a comment too.
    fn skip_comment(&mut self) {
        if self.text.next_if_eq(&'*').is_none() {
            while self.text.next_if(|c| !matches!(c, '\n' | '\r')).is_some() {}
            return;
        }
        let mut previous = ' ';
        while let Some(c) = self.next_char() {
            if previous == '*' && c == '/' {
                return;
            }
            previous = c;
        }
    }

    /// The end of the line ends it too.
    fn read_quoted(&mut self, quote: char) -> String {
        let mut text = String::new();
        while let Some(c) = self.text.next_if(|c| !matches!(c, '\n' | '\r')) {
            match c {
                '\\' => text.extend(self.read_escape()),
                c if c == quote => break,
                c => text.push(c),
            }
        }
        text
    }

    /// Reads the rest of an escape, as in C, with up to three octal digits.
    fn read_escape(&mut self) -> Option<char> {
        let c = self.next_char()?;
        Some(match c {
            '0'..='7' => {
                let mut code = c as u32 - '0' as u32;
                for _ in 0..if c <= '3' { 2 } else { 1 } {
                    let Some(digit) = self.text.next_if(|c| matches!(c, '0'..='7')) else {
                        break;
                    };
                    code = code * 8 + (digit as u32 - '0' as u32);
                }
                char::from_u32(code)?
            }
            'a' => '\x07',
            'b' => '\x08',
            'f' => '\x0c',
            'n' => '\n',
            'r' => '\r',
            't' => '\t',
            'v' => '\x0b',
            other => other,
        })
    }
}

/// Whether a character looks like a space or like nothing, and is a letter to Java.
fn is_invisible(c: char) -> bool {
    !c.is_ascii() && (c.is_whitespace() || crate::escape::is_unprintable(c))
}

fn is_of_number(c: char) -> bool {
    c.is_ascii_digit() || c == '.'
}

fn is_of_word(c: char, dialect: Dialect) -> bool {
    matches!(c, 'a'..='z' | 'A'..='Z' | '_' | '$' | '\u{a0}'..)
        || c == '*' && dialect == Dialect::File
}

/// `PropertyExpander.expand`: `${NAME}` becomes the property's value, `${/}` a slash, and `${{...}}` stays. The error
/// is the name of a property that is not set.
fn expand<'a>(
    value: &'a str,
    property: &dyn Fn(&str) -> Option<String>,
) -> Result<String, &'a str> {
    let mut out = String::with_capacity(value.len());
    let mut rest = value;
    while let Some(at) = rest.find("${") {
        out.push_str(&rest[..at]);
        rest = &rest[at..];
        let kept = rest.starts_with("${{");
        let Some(end) = rest.find(if kept { "}}" } else { "}" }) else {
            break;
        };

        if kept {
            out.push_str(&rest[..end + 2]);
            rest = &rest[end + 2..];
            continue;
        }

        match &rest[2..end] {
            "/" => out.push('/'),
            name => out.push_str(&property(name).ok_or(name)?),
        }
        rest = &rest[end + 1..];
    }

    out.push_str(rest);
    Ok(out)
}

/// Whether a message may quote the `property` in the value of an option. A password may have `${` and `}` by chance.
fn may_name_property(property: &str, option: &str, value: &str) -> bool {
    const PUBLIC_OPTIONS: [&str; 7] =
        ["clientId", "keyTab", "principal", "scope", "serviceName", "ticketCache", "username"];

    let is_word = |word: &str| {
        word.starts_with(|c: char| c.is_ascii_alphabetic())
            && word.chars().all(|c| c.is_ascii_alphanumeric() || "_-".contains(c))
    };
    if !property.split('.').all(is_word) {
        return false;
    }

    let is_like_variable = property.contains('_') && value == format!("${{{property}}}");
    property.contains('.') || is_like_variable || PUBLIC_OPTIONS.contains(&option)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse(text: &str) -> Result<JaasFile, JaasError> {
        JaasFile::parse("jaas.conf", text, |name| {
            (name == "user.home").then(|| "/home/zk".to_owned())
        })
    }

    #[test]
    fn sections_modules_and_options_are_read() {
        let file = parse(
            r#"
            // servers
            Server { org.apache.zookeeper.server.auth.DigestLoginModule required
                user_super="a\"b // no comment" user_bob-1=secret; /* one
                more */
                com.sun.security.auth.module.Krb5LoginModule OPTIONAL
                keyTab="${user.home}${/}zk.keytab" pattern="${{x}}" debug=true;
            };
            Empty { };"#,
        )
        .unwrap();
        let modules = file.section("Server").unwrap();
        assert_eq!(modules.len(), 2);
        let users: Vec<_> = modules[0].users().collect();
        assert_eq!(users, [("bob-1", "secret"), ("super", "a\"b // no comment")]);
        assert_eq!(modules[0].password_of("bob-1"), Some("secret"));
        assert_eq!(modules[1].flag, ControlFlag::Optional);
        assert_eq!(modules[1].option("keyTab"), Some("/home/zk/zk.keytab"));
        assert_eq!(modules[1].option("pattern"), Some("${{x}}"));
        assert!(file.section("Empty").is_none());
        assert!(file.section("Client").is_none());
    }

    #[test]
    fn errors_name_line_and_cause_and_no_text() {
        for (text, line, cause) in [
            ("Server\n{ M required a=SECRET", 2, JaasCause::Option),
            ("Server { M required\na=5SECRET; };", 2, JaasCause::Value),
            ("Server { M required a='SECRET'; };", 1, JaasCause::Value),
            ("Server { M required a=\"b\"SECRET\"; };", 1, JaasCause::Option),
            ("Server { M a=SECRET; };", 1, JaasCause::Flag),
            ("Server { M required a=SECRET; }", 1, JaasCause::SectionEnd),
            ("Server { M required a=\"SECRET\";", 1, JaasCause::Module),
            ("#\nS { };", 1, JaasCause::HashComment),
            ("S { M required\n# a=SECRET\n; };", 2, JaasCause::HashComment),
            ("S { M required a=b; # SECRET\n};", 1, JaasCause::HashComment),
            ("S {\nM\u{a0}required\na=SECRET; };", 2, JaasCause::InvisibleCharacter),
            ("{", 1, JaasCause::Section),
            ("S { };\nS { };", 2, JaasCause::RepeatedSection),
            ("S { M required\n\n a=\"${SECRET}\"; };", 3, JaasCause::UnknownProperty),
        ] {
            let error = parse(text).unwrap_err();
            assert!(!format!("{error} {error:?}").contains("SECRET"));
            assert_eq!((error.line, error.cause), (line, cause), "{text}");
        }
        let module = parse("S { M required a=\"SECRET\"; };").unwrap();
        assert!(!format!("{module:?}").contains("SECRET"));
    }

    #[test]
    fn unknown_property_is_named_unless_it_may_be_a_password() {
        let message = |option: &str| {
            parse(&format!("S {{ M required {option}; }};")).unwrap_err().to_string()
        };
        for (option, name) in [
            (r#"keyTab="${base}/SECRET""#, "base"),
            (r#"password="SECRET${app.pin}SECRET""#, "app.pin"),
            (r#"user_a="${APP_PIN}""#, "APP_PIN"),
        ] {
            let message = message(option);
            assert!(message.contains(&format!("${{{name}}} is not set")), "{message}");
            assert!(!message.contains("SECRET"), "{message}");
        }
        for option in [r#"password="a${SECRET_1}""#, r#"user_a="${SECRET.!}""#] {
            assert!(!message(option).contains("SECRET"), "{option}");
        }
    }

    #[test]
    fn values_of_keys_are_one_module() {
        let key = "sasl.jaas.config";
        let text = "org.apache.kafka.common.security.plain.PlainLoginModule required \
                    username='admin' password=\"a${b}\";";
        let module = parse_value(key, text).unwrap();
        assert_eq!(module.option("username"), Some("admin"));
        assert_eq!(module.option("password"), Some("a${b}"));
        let cause = |text: &str| parse_value(key, text).unwrap_err().cause;
        assert_eq!(cause(" "), JaasCause::NoModule);
        assert_eq!(cause("M required; M required;"), JaasCause::SeveralModules);
        assert_eq!(cause("M required a=b"), JaasCause::Unfinished);
        assert_eq!(cause("M required a=\"b;"), JaasCause::Option);
    }

    #[test]
    fn invisible_characters_get_a_warning() {
        let warning = |text| parse_value("key", text).unwrap().pasted_text_warning();
        for text in ["M required \u{a0}a=b;", "\u{feff}M required;", "M required a=b\u{200b};"] {
            assert!(warning(text).unwrap().contains("no-break space"), "{text}");
        }
        assert_eq!(warning("M required user_zoë=\" # b \";"), None);
    }
}
