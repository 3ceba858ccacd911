//! Messages of SCRAM and PLAIN of any content: nothing panics, and no proof without the password is accepted.
#![no_main]
use libfuzzer_sys::fuzz_target;
use proto::sasl::plain;
use proto::sasl::scram::{ClientFirst, Mechanism, ScramClient, ScramCredential};

// A client's first message, its last one, and a server's first, with line feeds between them.
fuzz_target!(|data: &[u8]| {
    let _ = plain::Login::read(data);
    let mut messages = data.split(|byte| *byte == b'\n');
    let [first, last, challenge] = [(); 3].map(|()| messages.next().unwrap_or_default());
    let credential = ScramCredential {
        salt: b"salt".to_vec(),
        stored_key: vec![1; 32],
        server_key: vec![2; 32],
        iterations: Mechanism::MIN_ITERATIONS,
    };
    let answered = ClientFirst::read(first)
        .and_then(|first| first.answer(Mechanism::Sha256, Some(credential), "s"));
    if let Ok((server, _)) = answered {
        assert!(server.finish(last).is_err());
    }
    let (client, _) = ScramClient::new(Mechanism::Sha256, "a", "b", false, "c");
    if let Ok((proof, _)) = client.prove(challenge) {
        assert!(proof.check(last).is_err());
    }
});
