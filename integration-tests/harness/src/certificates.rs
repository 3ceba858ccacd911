//! Certificates and private keys of a test, made by openssl, and stores of them.
#![allow(clippy::disallowed_methods, reason = "writes files of a test, starts openssl")]

use std::path::{Path, PathBuf};
use std::process::Command;

use crate::proc::run;

/// A certificate authority, with a folder for all files.
#[derive(Debug)]
pub struct Authority {
    dir: PathBuf,
}

/// Runs openssl in the folder.
#[track_caller]
pub fn openssl(dir: &Path, arguments: &str) {
    let mut command = Command::new("openssl");
    command.current_dir(dir).args(arguments.split(' '));
    run(command, b"").success();
}

impl Authority {
    /// The authority's own certificate is `ca.pem`.
    #[track_caller]
    pub fn new(dir: &Path) -> Self {
        std::fs::create_dir_all(dir).expect("a folder of the test");
        openssl(
            dir,
            "req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -keyout ca.key -out ca.pem -days 99 \
             -subj /CN=ca",
        );
        Self { dir: dir.to_owned() }
    }

    pub fn path(&self, file: &str) -> PathBuf {
        self.dir.join(file)
    }

    /// Makes `NAME.pem` with a private key and its certificate, which expires after `days` days. `names` are those of a
    /// host, as openssl writes them; without any the certificate is of version 1.
    #[track_caller]
    pub fn certify(&self, name: &str, subject: &str, names: &str, days: i32) -> PathBuf {
        openssl(
            &self.dir,
            &format!(
                "req -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -keyout {name}.key -out {name}.csr -subj \
                 {subject} -utf8"
            ),
        );
        let mut sign = format!(
            "x509 -req -in {name}.csr -CA ca.pem -CAkey ca.key -CAcreateserial -out {name}.crt -days {days}"
        );
        if !names.is_empty() {
            let extensions = format!("subjectAltName={names}\n");
            std::fs::write(self.path(&format!("{name}.ext")), extensions)
                .expect("a folder of the test");
            sign.push_str(&format!(" -extfile {name}.ext"));
        }
        openssl(&self.dir, &sign);
        let read = |ending: &str| std::fs::read(self.path(&format!("{name}.{ending}")));
        let both = [read("key"), read("crt")].map(|file| file.expect("openssl wrote it"));
        let path = self.path(&format!("{name}.pem"));
        std::fs::write(&path, both.concat()).expect("a folder of the test");
        path
    }

    /// Makes `NAME.p12` of a certificate that was made before.
    #[track_caller]
    pub fn pkcs12(&self, name: &str, password: &str, options: &str) -> PathBuf {
        openssl(
            &self.dir,
            &format!(
                "pkcs12 -export -inkey {name}.key -in {name}.crt -certfile ca.pem -name {name} -passout \
                 pass:{password} -out {name}.p12{options}"
            ),
        );
        self.path(&format!("{name}.p12"))
    }
}
