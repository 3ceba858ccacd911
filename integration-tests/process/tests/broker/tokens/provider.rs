//! An identity provider on loopback: a key set, and tokens for client credentials. openssl makes keys and signatures.

use std::io::{BufRead, BufReader, Read, Write};
use std::net::{SocketAddr, TcpListener, TcpStream};
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex};

use harness::certificates::openssl;
use proto_runtime::process::clock::now_ms;
use serde_json::{Value, json};

/// The secret of each client.
pub(crate) const SECRET: &str = "open sesame";

pub(crate) fn base64(bytes: &[u8]) -> String {
    const DIGITS: &[u8] = b"ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789+/";
    let digits = bytes.chunks(3).flat_map(|chunk| {
        let bits = (0..3).fold(0, |bits, at| bits << 8 | usize::from(*chunk.get(at).unwrap_or(&0)));
        let length = chunk.len();
        (0..4).map(move |at| match at <= length {
            true => char::from(DIGITS[bits >> (18 - 6 * at) & 63]),
            false => '=',
        })
    });
    digits.collect()
}

pub(crate) fn base64_url(bytes: &[u8]) -> String {
    base64(bytes).replace('+', "-").replace('/', "_").replace('=', "")
}

/// Claims that the brokers of these tests accept, with `changes`. A null removes a claim.
pub(crate) fn claims(user: &str, changes: &Value) -> Value {
    let now = now_ms() / 1000;
    let mut claims =
        json!({"sub": user, "iat": now - 100, "exp": now + 600, "aud": "kafka", "iss": "lab"});
    let all = claims.as_object_mut().unwrap();
    all.extend(changes.as_object().unwrap().clone());
    all.retain(|_, value| !value.is_null());
    claims
}

pub(crate) struct Provider {
    dir: PathBuf,
    pub(crate) addr: SocketAddr,
    /// ids of the published keys; `None`: the key set is out of service
    published: Mutex<Option<Vec<&'static str>>>,
    signatures: AtomicUsize,
}

impl Provider {
    /// Makes the keys `rsa`, `p256` and `p384`, and publishes the first two.
    pub(crate) fn start(dir: &Path) -> Arc<Self> {
        std::fs::create_dir_all(dir).unwrap();
        for (id, options) in [
            ("rsa", "RSA -pkeyopt rsa_keygen_bits:2048"),
            ("p256", "EC -pkeyopt ec_paramgen_curve:P-256"),
            ("p384", "EC -pkeyopt ec_paramgen_curve:P-384"),
        ] {
            openssl(dir, &format!("genpkey -algorithm {options} -out {id}.key"));
            openssl(dir, &format!("pkey -in {id}.key -pubout -outform DER -out {id}.der"));
        }
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let this = Arc::new(Self {
            dir: dir.to_owned(),
            addr: listener.local_addr().unwrap(),
            published: Mutex::new(Some(vec!["rsa", "p256"])),
            signatures: AtomicUsize::new(0),
        });
        let weak = Arc::downgrade(&this);
        std::thread::spawn(move || {
            for stream in listener.incoming().flatten() {
                let Some(this) = weak.upgrade() else { return };
                // a client may have given up
                let _ = this.serve(&stream);
            }
        });
        this
    }

    pub(crate) fn publish(&self, ids: Option<&[&'static str]>) {
        *self.published.lock().unwrap() = ids.map(<[_]>::to_vec);
    }

    pub(crate) fn key_set(&self) -> Option<String> {
        let key = |id: &&str| {
            // the numbers are at the end of a SubjectPublicKeyInfo
            let der = std::fs::read(self.dir.join(format!("{id}.der"))).unwrap();
            let part =
                |from_end: usize, size: usize| base64_url(&der[der.len() - from_end..][..size]);
            match *id {
                "rsa" => {
                    json!({"kid": id, "kty": "RSA", "use": "sig", "n": part(261, 256), "e": part(3, 3)})
                }
                "p256" => {
                    json!({"kid": id, "kty": "EC", "crv": "P-256", "x": part(64, 32), "y": part(32, 32)})
                }
                _ => {
                    json!({"kid": id, "kty": "EC", "crv": "P-384", "x": part(96, 48), "y": part(48, 48)})
                }
            }
        };
        let published = self.published.lock().unwrap();
        let keys: Vec<Value> = published.as_ref()?.iter().map(key).collect();
        Some(json!({ "keys": keys }).to_string())
    }

    pub(crate) fn sign(&self, algorithm: &str, claims: &Value) -> String {
        let (family, bits) = algorithm.split_at(2);
        let (id, options) = match family {
            "RS" => ("rsa".to_owned(), ""),
            "PS" => {
                ("rsa".to_owned(), " -sigopt rsa_padding_mode:pss -sigopt rsa_pss_saltlen:digest")
            }
            _ => (format!("p{bits}"), ""),
        };
        let parts = [&json!({"alg": algorithm, "kid": id}), claims];
        let signed = parts.map(|json| base64_url(json.to_string().as_bytes())).join(".");
        let file = self.signatures.fetch_add(1, Ordering::AcqRel);
        std::fs::write(self.dir.join(format!("{file}.in")), &signed).unwrap();
        openssl(
            &self.dir,
            &format!("dgst -sha{bits} -sign {id}.key{options} -out {file}.out {file}.in"),
        );
        let mut signature = std::fs::read(self.dir.join(format!("{file}.out"))).unwrap();
        if family == "ES" {
            // from a sequence of two integers to two numbers of one size
            let size = bits.parse::<usize>().unwrap() / 8;
            let (r, s) = signature[4..].split_at(signature[3].into());
            let padded = [r, &s[2..]].map(|number| [&vec![0; size], number].concat());
            signature = padded.map(|number| number[number.len() - size..].to_vec()).concat();
        }
        format!("{signed}.{}", base64_url(&signature))
    }

    fn serve(&self, mut stream: &TcpStream) -> std::io::Result<()> {
        let (mut reader, mut head) = (BufReader::new(stream), String::new());
        while reader.read_line(&mut head)? > 2 {}
        let header = |name: &str| {
            let mut fields = head.lines().filter_map(|line| line.split_once(": "));
            fields.find(|(own, _)| own.eq_ignore_ascii_case(name)).map_or("", |(_, value)| value)
        };
        let mut form = vec![0; header("content-length").parse().unwrap_or(0)];
        reader.read_exact(&mut form)?;
        let is_client = |id: &&str| {
            header("authorization")
                == format!("Basic {}", base64(format!("{id}:{SECRET}").as_bytes()))
                && header("content-type") == "application/x-www-form-urlencoded"
                && form == b"grant_type=client_credentials&scope=read+write"
        };
        let (status, body) = if head.starts_with("GET /keys ") {
            self.key_set().map_or((503, String::new()), |keys| (200, keys))
        } else if let Some(id) = ["broker", "alice"].into_iter().find(is_client) {
            let token = self.sign("RS256", &claims(id, &json!({})));
            (200, json!({"access_token": token, "expires_in": 600}).to_string())
        } else {
            (401, json!({"error": "invalid_client"}).to_string())
        };
        let length = body.len();
        write!(
            stream,
            "HTTP/1.1 {status} \r\nContent-Length: {length}\r\nConnection: close\r\n\r\n{body}"
        )
    }
}
