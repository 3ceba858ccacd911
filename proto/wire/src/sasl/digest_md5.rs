//! DIGEST-MD5 (RFC 2831) as ZooKeeper uses it: for clients, and between servers. No protection of what follows, one login
//! a connection. Mirrors the JDK's `DigestMD5Client` and `DigestMD5Server`.

use md5::{Digest, Md5};

use super::{DigestError, SaslError, constant_time_eq, lossy_text};

pub const MECHANISM: &str = "DIGEST-MD5";

const MAX_CHALLENGE_BYTES: usize = 2048;
const MAX_RESPONSE_BYTES: usize = 4096;

/// Names of a service that both sides know. `host` is also the realm.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Service {
    pub protocol: &'static str,
    pub host: &'static str,
}

impl Service {
    pub const CLIENTS: Self = Self { protocol: "zookeeper", host: "zk-sasl-md5" };
    /// Between the servers of an ensemble.
    pub const QUORUM: Self = Self { protocol: "zookeeper-quorum", host: "zk-quorum-sasl-md5" };

    fn uri(self) -> String {
        format!("{}/{}", self.protocol, self.host)
    }
}

/// A server that has sent its nonce.
#[derive(Debug)]
pub struct DigestServer {
    service: Service,
    nonce: String,
}

impl DigestServer {
    /// The bytes are the server's first message. What the client has sent before, mostly nothing, does not matter.
    pub fn new(service: Service, nonce: &str) -> (Self, Vec<u8>) {
        let challenge = format!(
            "realm=\"{}\",nonce=\"{nonce}\",charset=utf-8,algorithm=md5-sess",
            service.host
        );
        let nonce = nonce.to_owned();
        (Self { service, nonce }, challenge.into_bytes())
    }

    pub fn read(self, response: &[u8]) -> Result<Login, SaslError> {
        if response.len() > MAX_RESPONSE_BYTES {
            return Err(DigestError::LongResponse.into());
        }

        let all = Directives::read(response)?;
        let required = |name| all.get(name)?.ok_or(DigestError::MissingDirective(name));
        let user = lossy_text(required("username")?).into_owned();
        let cnonce = required("cnonce")?.to_owned();
        let response = required("response")?.to_owned();
        if all.get("charset")?.is_some_and(|charset| charset != b"utf-8") {
            return Err(DigestError::Charset.into());
        }
        if required("realm")? != self.service.host.as_bytes() {
            return Err(DigestError::OtherRealm.into());
        }
        if required("nonce")? != self.nonce.as_bytes() {
            return Err(DigestError::OtherNonce.into());
        }

        if all.get("qop")?.is_some_and(|qop| qop != b"auth") {
            return Err(DigestError::ClientProtection.into());
        }

        let uri = lossy_text(required("digest-uri")?).into_owned();
        if !uri.eq_ignore_ascii_case(&self.service.uri()) {
            return Err(DigestError::OtherService.into());
        }

        let authzid = all.get("authzid")?.map(<[u8]>::to_owned);
        let exchange = Exchange {
            realm: self.service.host.to_owned(),
            uri,
            nonce: self.nonce.into_bytes(),
            cnonce,
            authzid,
        };
        Ok(Login { user, exchange, response })
    }
}

/// A client's claim that a server has to check.
pub struct Login {
    user: String,
    exchange: Exchange,
    response: Vec<u8>,
}

impl Login {
    pub fn user(&self) -> &str {
        &self.user
    }

    /// The identity that the client asks for. ZooKeeper ignores it for clients; between servers it must equal the user.
    pub fn authzid(&self) -> String {
        let authzid = self.exchange.authzid.as_deref();
        authzid.map_or_else(|| self.user.clone(), |name| lossy_text(name).into_owned())
    }

    /// Compares with the user's password, `None` for an unknown user. The bytes are the server's last message.
    pub fn check(&self, password: Option<&str>) -> Result<Vec<u8>, SaslError> {
        let Some(password) = password else {
            return Err(DigestError::UnknownUser.into());
        };
        let expected = self.exchange.digest("AUTHENTICATE", &self.user, password);
        if !constant_time_eq(expected.as_bytes(), &self.response) {
            return Err(DigestError::WrongPassword.into());
        }
        let answer = self.exchange.digest("", &self.user, password);
        Ok(format!("rspauth={answer}").into_bytes())
    }
}

/// A client that has no message of the server yet. It begins with an empty one.
#[derive(Debug)]
pub struct DigestClient {
    pub service: Service,
}

impl DigestClient {
    /// Takes the server's first message. The bytes are the client's answer.
    pub fn answer_challenge(
        self,
        challenge: &[u8],
        user: &str,
        password: &str,
        nonce: &str,
    ) -> Result<(DigestProof, Vec<u8>), SaslError> {
        if challenge.len() > MAX_CHALLENGE_BYTES {
            return Err(DigestError::LongChallenge.into());
        }

        let all = Directives::read(challenge)?;
        if all.get("algorithm")? != Some(b"md5-sess") {
            return Err(DigestError::Algorithm.into());
        }

        let offered = all.get("qop")?.unwrap_or(b"auth");
        let is_auth = |one: &[u8]| one.trim_ascii() == b"auth";
        if !offered.split(|b| *b == b',').any(is_auth) {
            return Err(DigestError::ServerProtection.into());
        }
        let Some(server_nonce) = all.get("nonce")? else {
            return Err(DigestError::NoNonce.into());
        };

        // Of several the first counts.
        let realm = lossy_text(all.first("realm").unwrap_or_default()).into_owned();
        let exchange = Exchange {
            realm,
            uri: self.service.uri(),
            nonce: server_nonce.to_owned(),
            cnonce: nonce.as_bytes().to_owned(),
            // Java's client of ZooKeeper always sends the user here.
            authzid: Some(user.as_bytes().to_owned()),
        };

        let mut out = Vec::new();
        if all.get("charset")?.is_some() {
            out.extend_from_slice(b"charset=utf-8,");
        }

        write_directive(&mut out, "username", user.as_bytes());
        if !exchange.realm.is_empty() {
            write_directive(&mut out, "realm", exchange.realm.as_bytes());
        }

        write_directive(&mut out, "nonce", server_nonce);
        out.extend_from_slice(b"nc=00000001,");
        write_directive(&mut out, "cnonce", nonce.as_bytes());
        write_directive(&mut out, "digest-uri", exchange.uri.as_bytes());

        let response = exchange.digest("AUTHENTICATE", user, password);
        out.extend_from_slice(format!("maxbuf=65536,response={response},qop=auth,").as_bytes());
        write_directive(&mut out, "authzid", user.as_bytes());
        out.pop();
        if out.len() > MAX_RESPONSE_BYTES {
            return Err(DigestError::LongUser.into());
        }
        Ok((DigestProof(exchange.digest("", user, password)), out))
    }
}

/// The digest that only a server with the user's password can send.
pub struct DigestProof(String);

impl std::fmt::Debug for DigestProof {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("DigestProof")
    }
}

impl DigestProof {
    /// Takes the server's last message.
    pub fn check(self, message: &[u8]) -> Result<(), SaslError> {
        if message.len() > MAX_CHALLENGE_BYTES {
            return Err(DigestError::LongProof.into());
        }
        match Directives::read(message)?.get("rspauth")? {
            Some(digest) if constant_time_eq(digest, self.0.as_bytes()) => Ok(()),
            _ => Err(DigestError::WrongProof.into()),
        }
    }
}

/// `NAME="VALUE",`
fn write_directive(out: &mut Vec<u8>, name: &str, value: &[u8]) {
    out.extend_from_slice(name.as_bytes());
    out.extend_from_slice(b"=\"");
    for &b in value {
        if matches!(b, b'"' | b'\\' | 0x7f) || b < 0x20 && !matches!(b, b'\r' | b'\n' | b'\t') {
            out.push(b'\\');
        }
        out.push(b);
    }
    out.extend_from_slice(b"\",");
}

/// Input of a digest next to user and password.
struct Exchange {
    realm: String,
    uri: String,
    nonce: Vec<u8>,
    cnonce: Vec<u8>,
    authzid: Option<Vec<u8>>,
}

impl Exchange {
    /// `method` is empty for the server's proof.
    fn digest(&self, method: &str, user: &str, password: &str) -> String {
        let secret = [&*latin_1(user), &*latin_1(&self.realm), &*latin_1(password)].join(&b':');
        let mut session = [&*Md5::digest(secret), &*self.nonce, &*self.cnonce].join(&b':');
        if let Some(authzid) = &self.authzid {
            session.push(b':');
            session.extend_from_slice(authzid);
        }

        let request = hex_md5(format!("{method}:{}", self.uri).as_bytes());
        let session = hex_md5(&session);
        let parts = [
            session.as_bytes(),
            &*self.nonce,
            b"00000001",
            &*self.cnonce,
            b"auth",
            request.as_bytes(),
        ];
        hex_md5(&parts.join(&b':'))
    }
}

fn hex_md5(data: &[u8]) -> String {
    let digest = Md5::digest(data);
    digest.iter().map(|b| format!("{b:02x}")).collect()
}

/// ISO-8859-1 where the text fits, and else UTF-8.
fn latin_1(text: &str) -> Vec<u8> {
    let bytes: Result<Vec<u8>, _> = text.chars().map(u8::try_from).collect();
    bytes.unwrap_or_else(|_| text.as_bytes().to_vec())
}

/// `NAME=VALUE` and `NAME="VALUE"`, with commas or blanks between them.
struct Directives(Vec<(String, Vec<u8>)>);

impl Directives {
    fn read(message: &[u8]) -> Result<Self, DigestError> {
        Self::parse(message).ok_or(DigestError::Malformed)
    }

    fn parse(message: &[u8]) -> Option<Self> {
        let mut all = Vec::new();
        let mut rest = message;
        loop {
            while let [b',' | b' ' | b'\t' | b'\r' | b'\n', after @ ..] = rest {
                rest = after;
            }

            if rest.is_empty() {
                return Some(Self(all));
            }

            let equals = rest.iter().position(|b| *b == b'=')?;
            let name = std::str::from_utf8(&rest[..equals]).ok()?.trim_ascii_end();
            if name.is_empty() || name.contains([',', ' ', '\t', '\r', '\n']) {
                return None;
            }

            rest = rest[equals + 1..].trim_ascii_start();
            let mut value = Vec::new();
            if let Some(mut quoted) = rest.strip_prefix(b"\"") {
                loop {
                    match quoted {
                        [b'"', after @ ..] => {
                            rest = after;
                            break;
                        }
                        [b'\\', b, after @ ..] | [b, after @ ..] => {
                            value.push(*b);
                            quoted = after;
                        }
                        [] => return None,
                    }
                }

                if rest.first().is_some_and(|b| !is_separator(*b)) {
                    return None;
                }
            } else {
                let end = rest.iter().position(|b| is_separator(*b));
                let (plain, after) = rest.split_at(end.unwrap_or(rest.len()));
                value.extend_from_slice(plain);
                rest = after;
            }
            all.push((name.to_ascii_lowercase(), value));
        }
    }

    fn first(&self, name: &str) -> Option<&[u8]> {
        let found = self.0.iter().find(|(known, _)| known == name);
        found.map(|(_, value)| &**value)
    }

    /// One that may stand only once.
    fn get(&self, name: &'static str) -> Result<Option<&[u8]>, DigestError> {
        if self.0.iter().filter(|(known, _)| known == name).count() > 1 {
            return Err(DigestError::RepeatedDirective(name));
        }
        Ok(self.first(name))
    }
}

fn is_separator(b: u8) -> bool {
    matches!(b, b',' | b' ' | b'\t' | b'\r' | b'\n')
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The example of RFC 2831, section 4.
    #[test]
    fn digests_are_those_of_the_rfc() {
        let exchange = Exchange {
            realm: "elwood.innosoft.com".to_owned(),
            uri: "imap/elwood.innosoft.com".to_owned(),
            nonce: b"OA6MG9tEQGm2hh".to_vec(),
            cnonce: b"OA6MHXh6VqTrRk".to_vec(),
            authzid: None,
        };
        assert_eq!(
            exchange.digest("AUTHENTICATE", "chris", "secret"),
            "d388dad90d4bbd760a152321f2143af7"
        );
        assert_eq!(exchange.digest("", "chris", "secret"), "ea40f60335c427b5527b84dbabcdfffd");
    }
}
