//! JAAS files and values of `sasl.jaas.config` of any content: an error with file and line, or login modules.
#![no_main]
use libfuzzer_sys::fuzz_target;
use proto::java::jaas::{JaasFile, parse_value};
use proto::sasl::{UnsecuredLogin, UnsecuredValidator};

fuzz_target!(|data: &[u8]| {
    let text = String::from_utf8_lossy(data);
    let property = |name: &str| (name.len() < 4).then(|| name.to_owned());
    let _ = JaasFile::parse("fuzz.conf", &text, property);
    if let Ok(module) = parse_value("sasl.jaas.config", &text) {
        let _ = UnsecuredValidator::new(&module);
        if let Ok(Some(login)) = UnsecuredLogin::new(&module) {
            let _ = login.issue_token(0);
        }
    }
});
