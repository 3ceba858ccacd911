//! SCRAM-SHA-256 and SCRAM-SHA-512 (RFC 5802, RFC 7677) without channel binding, and with Kafka's extension `tokenauth`
//! for delegation tokens. Mirrors `ScramSaslClient`, `ScramSaslServer`, `ScramMessages` and `ScramFormatter`.

use std::fmt;
use std::num::NonZeroU32;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use ring::{digest, hmac, pbkdf2};

use super::{SaslError, ScramError, check_authzid, constant_time_eq, lossy_text};

/// The extension of clients that log in with a delegation token's id and HMAC.
const TOKEN_AUTH: &str = "tokenauth";

/// Most iterations that a client computes for a server. Each costs a microsecond.
pub(super) const MAX_CLIENT_ITERATIONS: u32 = 1_000_000;

#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub enum Mechanism {
    Sha256,
    Sha512,
}

impl Mechanism {
    pub const ALL: [Self; 2] = [Self::Sha256, Self::Sha512];
    /// Logins with fewer iterations are refused.
    pub const MIN_ITERATIONS: u32 = 4096;
    /// Most iterations of a new credential.
    pub const MAX_ITERATIONS: u32 = 16384;

    pub fn name(self) -> &'static str {
        match self {
            Self::Sha256 => "SCRAM-SHA-256",
            Self::Sha512 => "SCRAM-SHA-512",
        }
    }

    pub fn by_name(name: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|mechanism| mechanism.name() == name)
    }

    /// The number in Describe- and AlterUserScramCredentials.
    pub fn code(self) -> i8 {
        match self {
            Self::Sha256 => 1,
            Self::Sha512 => 2,
        }
    }

    pub fn by_code(code: i8) -> Option<Self> {
        Self::ALL.into_iter().find(|mechanism| mechanism.code() == code)
    }

    fn algorithms(self) -> (hmac::Algorithm, pbkdf2::Algorithm) {
        match self {
            Self::Sha256 => (hmac::HMAC_SHA256, pbkdf2::PBKDF2_HMAC_SHA256),
            Self::Sha512 => (hmac::HMAC_SHA512, pbkdf2::PBKDF2_HMAC_SHA512),
        }
    }

    fn hash(self, data: &[u8]) -> Vec<u8> {
        let function = self.algorithms().0.digest_algorithm();
        digest::digest(function, data).as_ref().to_vec()
    }

    /// HMAC with the mechanism's hash function.
    pub fn hmac(self, key: &[u8], data: &[u8]) -> Vec<u8> {
        let key = hmac::Key::new(self.algorithms().0, key);
        hmac::sign(&key, data).as_ref().to_vec()
    }

    /// `Hi` of RFC 5802, which is PBKDF2 with the length of one hash. As in Java, 0 iterations are one.
    pub fn salted_password(self, password: &str, salt: &[u8], iterations: u32) -> Vec<u8> {
        let (mac, function) = self.algorithms();
        let rounds = NonZeroU32::new(iterations).unwrap_or(NonZeroU32::MIN);
        let mut salted = vec![0; mac.digest_algorithm().output_len()];
        pbkdf2::derive(function, rounds, salt, password.as_bytes(), &mut salted);
        salted
    }
}

fn xor(to: &mut [u8], from: &[u8]) {
    for (to, from) in to.iter_mut().zip(from) {
        *to ^= from;
    }
}

/// Keys that a server stores instead of a password.
#[derive(Clone, PartialEq, Eq)]
pub struct ScramCredential {
    pub salt: Vec<u8>,
    pub stored_key: Vec<u8>,
    pub server_key: Vec<u8>,
    pub iterations: u32,
}

impl ScramCredential {
    pub fn new(mechanism: Mechanism, password: &str, salt: Vec<u8>, iterations: u32) -> Self {
        let salted = mechanism.salted_password(password, &salt, iterations);
        Self::from_salted(mechanism, &salted, salt, iterations)
    }

    /// From the salted password, as AlterUserScramCredentials has it.
    pub fn from_salted(
        mechanism: Mechanism,
        salted: &[u8],
        salt: Vec<u8>,
        iterations: u32,
    ) -> Self {
        let client_key = mechanism.hmac(salted, b"Client Key");
        Self {
            salt,
            stored_key: mechanism.hash(&client_key),
            server_key: mechanism.hmac(salted, b"Server Key"),
            iterations,
        }
    }
}

impl fmt::Debug for ScramCredential {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("ScramCredential")
            .field("iterations", &self.iterations)
            .finish_non_exhaustive()
    }
}

/// `,` and `=` have another meaning in messages.
fn encode_name(name: &str) -> String {
    name.replace('=', "=3D").replace(',', "=2C")
}

fn decode_name(name: &str) -> Option<String> {
    let mut parts = name.split('=');
    let mut out = parts.next()?.to_owned();
    for part in parts {
        let (c, rest) = match (part.strip_prefix("2C"), part.strip_prefix("3D")) {
            (Some(rest), _) => (',', rest),
            (_, Some(rest)) => ('=', rest),
            _ => return None,
        };
        out.push(c);
        out.push_str(rest);
    }
    (!out.is_empty()).then_some(out)
}

/// The attributes of a message, `x=value` with commas between them.
struct Attributes<'a>(std::iter::Peekable<std::str::Split<'a, char>>);

impl<'a> Attributes<'a> {
    /// `None` for a message with what is no ASCII.
    fn parse(message: &'a str) -> Option<Self> {
        let is_ascii = message.bytes().all(|b| (1..=0x7f).contains(&b));
        is_ascii.then(|| Self(message.split(',').peekable()))
    }

    /// The value of the next attribute, if that is its name.
    fn take_value(&mut self, name: &str) -> Option<&'a str> {
        let value = |part: &&'a str| part.strip_prefix(name)?.strip_prefix('=');
        let found = self.0.peek().and_then(value)?;
        self.0.next();
        Some(found)
    }

    fn nonce(&mut self) -> Option<&'a str> {
        let nonce = self.take_value("r")?;
        let printable = !nonce.is_empty() && nonce.bytes().all(|b| b.is_ascii_graphic());
        printable.then_some(nonce)
    }

    fn take_base64(&mut self, name: &str) -> Option<Vec<u8>> {
        STANDARD.decode(self.take_value(name)?).ok()
    }

    /// All that are left, each a word and a value.
    fn extensions(self) -> Option<Vec<(&'a str, &'a str)>> {
        let extension = |part: &'a str| {
            let (name, value) = part.split_once('=')?;
            let is_word = !name.is_empty() && name.bytes().all(|b| b.is_ascii_alphabetic());
            (is_word && !value.is_empty()).then_some((name, value))
        };
        self.0.map(extension).collect()
    }
}

/// The first message of a client.
#[derive(Debug, Clone)]
pub struct ClientFirst {
    authzid: String,
    user: String,
    nonce: String,
    /// the message without what stands before the user
    bare: String,
    is_token: bool,
}

impl ClientFirst {
    pub fn read(message: &[u8]) -> Result<Self, SaslError> {
        Ok(Self::parse(&lossy_text(message)).ok_or(ScramError::ClientFirst)?)
    }

    fn parse(message: &str) -> Option<Self> {
        let (authzid, bare) = message.strip_prefix("n,")?.split_once(',')?;
        let authzid = match authzid {
            "" => String::new(),
            named => decode_name(named.strip_prefix("a=")?)?,
        };
        let mut parts = Attributes::parse(bare)?;

        // reserved for extensions that have to be understood; Java reads over it
        parts.take_value("m");
        let user = decode_name(parts.take_value("n")?)?;
        let nonce = parts.nonce()?.to_owned();
        let is_token = |(name, value): &(&str, &str)| {
            *name == TOKEN_AUTH && value.eq_ignore_ascii_case("true")
        };
        Some(Self {
            authzid,
            user,
            nonce,
            bare: bare.to_owned(),
            is_token: parts.extensions()?.iter().any(is_token),
        })
    }

    /// A user's name, or a token's id.
    pub fn user(&self) -> &str {
        &self.user
    }

    /// The client logs in with a delegation token. The login is the one of the token's owner then.
    pub fn is_token(&self) -> bool {
        self.is_token
    }

    /// Continues with the stored credentials of the user. The bytes are the server's answer.
    pub fn answer(
        self,
        mechanism: Mechanism,
        credential: Option<ScramCredential>,
        server_nonce: &str,
    ) -> Result<(ScramServer, Vec<u8>), SaslError> {
        let Some(credential) = credential else {
            return Err(SaslError::Scram(if self.is_token {
                ScramError::UnknownToken
            } else {
                ScramError::UnknownUser
            }));
        };

        check_authzid(&self.authzid, &self.user)?;
        if credential.iterations < Mechanism::MIN_ITERATIONS {
            let iterations = credential.iterations;
            return Err(ScramError::StoredIterations { iterations, mechanism }.into());
        }

        let nonce = format!("{}{server_nonce}", self.nonce);
        let salt = STANDARD.encode(&credential.salt);
        let answer = format!("r={nonce},s={salt},i={}", credential.iterations);
        let server = ScramServer {
            mechanism,
            credential,
            nonce,
            messages: format!("{},{answer}", self.bare),
        };
        Ok((server, answer.into_bytes()))
    }
}

/// A server that waits for the client's proof.
#[derive(Debug)]
pub struct ScramServer {
    mechanism: Mechanism,
    credential: ScramCredential,
    nonce: String,
    /// the first two, with a comma between them
    messages: String,
}

impl ScramServer {
    /// Checks that the client knows the password. The bytes are the server's last answer.
    pub fn finish(self, message: &[u8]) -> Result<Vec<u8>, SaslError> {
        let message = lossy_text(message);
        let Some((before, nonce, proof)) = parse_client_final(&message) else {
            return Err(ScramError::ClientFinal.into());
        };

        // librdkafka 2.0 repeats its own part in front, and Apache's broker accepts that. The proof covers all of it.
        if !nonce.ends_with(&self.nonce) {
            return Err(ScramError::ClientNonce.into());
        }

        let mechanism = self.mechanism;
        let credential = self.credential;
        let messages = format!("{},{before}", self.messages);
        let mut client_key = mechanism.hmac(&credential.stored_key, messages.as_bytes());
        xor(&mut client_key, &proof);

        let is_proved = proof.len() == client_key.len()
            && constant_time_eq(&mechanism.hash(&client_key), &credential.stored_key);
        if !is_proved {
            return Err(ScramError::ClientProof.into());
        }

        let signature = mechanism.hmac(&credential.server_key, messages.as_bytes());
        Ok(format!("v={}", STANDARD.encode(signature)).into_bytes())
    }
}

/// Splits the message into the part before the proof, the nonce in that part, and the proof.
fn parse_client_final(message: &str) -> Option<(&str, &str, Vec<u8>)> {
    let (before, proof) = message.rsplit_once(",p=")?;
    let mut parts = Attributes::parse(before)?;
    parts.take_base64("c")?;
    let nonce = parts.nonce()?;
    parts.extensions()?;
    Some((before, nonce, STANDARD.decode(proof).ok()?))
}

/// A client that has sent its first message.
pub struct ScramClient {
    mechanism: Mechanism,
    password: String,
    nonce: String,
    /// its first message, without what stands before the user
    bare: String,
}

impl ScramClient {
    /// `is_token` for a delegation token, with its id and its HMAC in base64 for user and password. The bytes are the
    /// first message.
    pub fn new(
        mechanism: Mechanism,
        user: &str,
        password: &str,
        is_token: bool,
        nonce: &str,
    ) -> (Self, Vec<u8>) {
        let token = if is_token { ",tokenauth=true" } else { "" };
        let bare = format!("n={},r={nonce}{token}", encode_name(user));
        let first = format!("n,,{bare}").into_bytes();
        let client =
            Self { mechanism, password: password.to_owned(), nonce: nonce.to_owned(), bare };
        (client, first)
    }

    /// Takes the server's first message. The bytes are the proof that the client knows the password.
    pub fn prove(self, message: &[u8]) -> Result<(ScramProof, Vec<u8>), SaslError> {
        let message = lossy_text(message);
        let Some((nonce, salt, iterations)) = parse_server_first(&message) else {
            return Err(ScramError::ServerFirst.into());
        };
        if !nonce.starts_with(&self.nonce) {
            return Err(ScramError::ServerNonce.into());
        }
        if !(Mechanism::MIN_ITERATIONS..=MAX_CLIENT_ITERATIONS).contains(&iterations) {
            let mechanism = self.mechanism;
            return Err(ScramError::RequestedIterations { iterations, mechanism }.into());
        }

        let mechanism = self.mechanism;
        let salted = mechanism.salted_password(&self.password, &salt, iterations);

        // "n,,"
        let before = format!("c=biws,r={nonce}");
        let messages = format!("{},{message},{before}", self.bare);
        let mut proof = mechanism.hmac(&salted, b"Client Key");
        let signature = mechanism.hmac(&mechanism.hash(&proof), messages.as_bytes());
        xor(&mut proof, &signature);

        let server_key = mechanism.hmac(&salted, b"Server Key");
        let expected = ScramProof(mechanism.hmac(&server_key, messages.as_bytes()));
        let last = format!("{before},p={}", STANDARD.encode(proof));
        Ok((expected, last.into_bytes()))
    }
}

fn parse_server_first(message: &str) -> Option<(&str, Vec<u8>, u32)> {
    let mut parts = Attributes::parse(message)?;
    parts.take_value("m");
    let nonce = parts.nonce()?;
    let salt = parts.take_base64("s")?;
    let iterations = parts.take_value("i")?;
    parts.extensions()?;
    let is_number = iterations.bytes().all(|b| b.is_ascii_digit());
    if !is_number {
        return None;
    }
    let iterations = iterations.parse().ok()?;
    Some((nonce, salt, iterations))
}

/// The signature that only a server with the user's credential can send.
pub struct ScramProof(Vec<u8>);

impl ScramProof {
    /// Takes the server's last message.
    pub fn check(self, message: &[u8]) -> Result<(), SaslError> {
        let message = lossy_text(message);
        if let Some(error) = message.strip_prefix("e=") {
            let value = error.to_owned();
            return Err(ScramError::Refused { value }.into());
        }
        let signature = Attributes::parse(&message).and_then(|mut parts| parts.take_base64("v"));
        match signature {
            None => Err(ScramError::ServerFinal.into()),
            Some(signature) if constant_time_eq(&signature, &self.0) => Ok(()),
            Some(_) => Err(ScramError::ServerSignature.into()),
        }
    }
}
