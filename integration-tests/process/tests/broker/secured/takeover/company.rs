//! The certificates of a company: a root, an intermediate authority, and their lists of revoked certificates on loopback.

use std::io::{BufRead, BufReader, Write};
use std::net::{SocketAddr, TcpListener, TcpStream};
use std::path::{Path, PathBuf};

use harness::certificates::openssl;

const P256: &str = "ec -pkeyopt ec_paramgen_curve:P-256";
const AUTHORITY: &str = "basicConstraints=critical,CA:TRUE\nkeyUsage=critical,keyCertSign,cRLSign";
const LEAF: &str = "basicConstraints=CA:FALSE";
/// The serial number of the certificate `revoked`.
const REVOKED: u32 = 0x66;

pub(super) const STORE_PASSWORD: &str = "store-secret";

pub(super) struct Company {
    dir: PathBuf,
    /// serves the lists
    web: SocketAddr,
    serial: u32,
}

impl Company {
    /// Makes `NAME.crt` with the chain of each certificate, and `NAME.pem` with its key too.
    pub(super) fn new(dir: &Path) -> Self {
        std::fs::create_dir_all(dir).unwrap();
        let mut this = Self { dir: dir.to_owned(), web: serve_files(dir), serial: 1 };
        for root in ["root", "former"] {
            this.certify(root, root, P256, AUTHORITY);
        }
        let constraint = "nameConstraints=critical,permitted;dirName:own\n[own]\nO=lab";
        this.certify("issuing", "root", P256, &format!("{AUTHORITY}\n{constraint}"));
        this.certify("retired", "former", P256, LEAF);
        let p521 = "ec -pkeyopt ec_paramgen_curve:P-521";
        for (name, key, extensions) in [
            ("server", P256, "subjectAltName=DNS:localhost,IP:127.0.0.1"),
            ("alice", P256, LEAF),
            ("mallory", P256, LEAF),
            ("outsider", P256, LEAF),
            ("version1", P256, ""),
            ("p521", p521, LEAF),
            ("authority", P256, "basicConstraints=CA:TRUE"),
            ("policy", P256, "certificatePolicies=critical,1.2.3.4"),
            ("encipherer", P256, "keyUsage=critical,keyEncipherment"),
        ] {
            this.certify(name, "issuing", key, extensions);
        }
        this.certify("forged", "mallory", P256, LEAF);
        this.serial = REVOKED;
        this.certify("revoked", "issuing", P256, LEAF);
        for authority in ["root", "former", "issuing"] {
            this.publish_list(authority);
        }
        openssl(
            dir,
            &format!(
                "pkcs12 -export -in server.pem -passout pass:{STORE_PASSWORD} -out server.p12"
            ),
        );
        this.write("both.crt", &(this.read("root.crt") + &this.read("former.crt")));
        this
    }

    pub(super) fn path(&self, file: &str) -> String {
        self.dir.join(file).display().to_string()
    }

    fn read(&self, file: &str) -> String {
        std::fs::read_to_string(self.path(file)).unwrap()
    }

    fn write(&self, file: &str, text: &str) {
        std::fs::write(self.path(file), text).unwrap();
    }

    /// A certificate without `extensions` is of version 1, and names no list.
    fn certify(&mut self, name: &str, issuer: &str, key: &str, extensions: &str) {
        let organization = if name == "outsider" { "other" } else { "lab" };
        openssl(
            &self.dir,
            &format!(
                "req -new -newkey {key} -nodes -keyout {name}.key -subj /O={organization}/CN={name} -out request"
            ),
        );
        let mut sign = format!(
            "x509 -req -in request -days 9 -sha512 -set_serial {} -out {name}.crt",
            self.serial
        );
        self.serial += 1;
        sign += &match name == issuer {
            true => format!(" -signkey {name}.key"),
            false => format!(" -CA {issuer}.crt -CAkey {issuer}.key"),
        };
        if !extensions.is_empty() {
            let list = format!("crlDistributionPoints=URI:http://{}/{issuer}.crl", self.web);
            self.write("extensions", &format!("{list}\n{extensions}\n"));
            sign += " -extfile extensions";
        }
        openssl(&self.dir, &sign);
        let mut chain = self.read(&format!("{name}.crt"));
        if name != issuer {
            chain += &self.read(&format!("{issuer}.crt"));
        }
        self.write(&format!("{name}.crt"), &chain);
        self.write(&format!("{name}.pem"), &(self.read(&format!("{name}.key")) + &chain));
    }

    fn publish_list(&self, authority: &str) {
        self.write(
            "index",
            &format!("R\t491231000000Z\t200101000000Z\t{REVOKED:X}\tunknown\t/CN=revoked\n"),
        );
        self.write("number", "01\n");
        self.write(
            "ca.cnf",
            "[ca]\ndefault_ca=own\n[own]\ndatabase=index\ncrlnumber=number\ndefault_md=sha256\n",
        );
        openssl(
            &self.dir,
            &format!(
                "ca -config ca.cnf -gencrl -crldays 9 -cert {authority}.crt -keyfile {authority}.key -out list"
            ),
        );
        openssl(&self.dir, &format!("crl -in list -outform DER -out {authority}.crl"));
    }
}

/// Answers requests for the files of a folder until the test program ends.
fn serve_files(dir: &Path) -> SocketAddr {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let (addr, dir) = (listener.local_addr().unwrap(), dir.to_owned());
    let answer = move |mut stream: &TcpStream| {
        let (mut reader, mut head) = (BufReader::new(stream), String::new());
        while reader.read_line(&mut head)? > 2 {}
        let file = head.split(['/', ' ']).nth(2).unwrap_or_default();
        let body = std::fs::read(dir.join(file))?;
        let head = format!(
            "HTTP/1.1 200 OK\r\nContent-Length: {}\r\nConnection: close\r\n\r\n",
            body.len()
        );
        stream.write_all(&[head.as_bytes(), &body].concat())
    };
    std::thread::spawn(move || {
        for stream in listener.incoming().flatten() {
            // a client may have given up
            let _ = answer(&stream);
        }
    });
    addr
}
