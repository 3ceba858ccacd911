//! Key stores of any content (JKS, PKCS12, PEM): a sentence, or keys and certificates.
#![no_main]
use libfuzzer_sys::fuzz_target;
use proto_security::tls::{Store, Summary};

fuzz_target!(|data: &[u8]| {
    // without a password the checksum of a JKS file is not checked
    for password in [None, Some("secret")] {
        let Ok(store) = Store::from_bytes(data, password) else {
            continue;
        };
        for certificate in store.trusted.iter().chain(&store.unmarked) {
            let _ = Summary::parse(certificate);
        }
    }
});
