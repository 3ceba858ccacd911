//! A Kerberos KDC of a test: Debian's `krb5kdc` with its files in a folder, on a loopback port.
#![allow(clippy::disallowed_methods, reason = "writes files of a test, starts the KDC")]

use std::net::{TcpListener, TcpStream};
use std::path::{Path, PathBuf};
use std::process::Command;

use crate::proc::{Port, Process, defer_to_extended_run, run, skipped, wait_until};

pub const REALM: &str = "LAB.TEST";
const MODULE: &str = "com.sun.security.auth.module.Krb5LoginModule required";

#[derive(Debug)]
pub struct Kdc {
    dir: PathBuf,
    port: Port,
    process: Option<Process>,
}

impl Kdc {
    /// Starts a KDC with these principals, each with a keytab. An entry can begin with options of `addprinc`. `None`:
    /// the KDC is not installed, and the test is skipped.
    #[track_caller]
    pub fn start_or_skip(dir: &Path, principals: &[&str]) -> Option<Self> {
        defer_to_extended_run("it needs a Kerberos KDC");

        let programs = ["/usr/sbin/krb5kdc", "/usr/sbin/kadmin.local"];
        if !programs.iter().all(|program| Path::new(program).exists()) {
            skipped("krb5-kdc or krb5-admin-server is not installed");
            return None;
        }
        let mut kdc = Self { dir: dir.join("kdc"), port: Port::reserve(), process: None };
        kdc.write_configs();
        let mut create = kdc.command("/usr/sbin/kdb5_util");
        create.args(["create", "-s", "-P", "master"]);
        run(create, b"").success();
        let mut script = String::new();
        for entry in principals {
            let name = entry.rsplit(' ').next().unwrap_or_default();
            let keytab = kdc.keytab(name);
            script += &format!("addprinc -randkey {entry}\nktadd -k {} {name}\n", keytab.display());
        }
        kdc.administer(&script);
        kdc.start();
        Some(kdc)
    }

    /// All names resolve without the DNS, and the only KDC is this one.
    fn write_configs(&self) {
        let (dir, address) = (self.dir.display(), self.port.addr());
        let client = format!(
            "[libdefaults]\n default_realm = {REALM}\n dns_lookup_kdc = false\n dns_lookup_realm = false\n \
             dns_uri_lookup = false\n dns_canonicalize_hostname = false\n rdns = false\n udp_preference_limit = 1\n \
             default_ccache_name = FILE:{dir}/default.cache\n default_rcache_name = file2:{dir}/replays\n\
             [realms]\n {REALM} = {{\n  kdc = {address}\n }}\n"
        );
        let server = format!(
            "[kdcdefaults]\n kdc_listen = \"\"\n kdc_tcp_listen = {address}\n\
             [realms]\n {REALM} = {{\n  database_name = {dir}/principal\n  key_stash_file = {dir}/stash\n }}\n\
             [logging]\n default = STDERR\n"
        );
        std::fs::create_dir_all(&self.dir).expect("a folder of the test");
        std::fs::write(self.config(), client).expect("a file of the test");
        std::fs::write(self.dir.join("kdc.conf"), server).expect("a file of the test");
    }

    /// A program of Kerberos for this realm.
    pub fn command(&self, program: &str) -> Command {
        let mut command = Command::new(program);
        command.env("KRB5_CONFIG", self.config());
        command.env("KRB5_KDC_PROFILE", self.dir.join("kdc.conf"));
        command
    }

    #[track_caller]
    pub fn start(&mut self) {
        let mut command = self.command("/usr/sbin/krb5kdc");
        command.arg("-n");
        let mut process = Process::spawn("KDC", command, &self.dir.join("kdc.log"));
        wait_until("the KDC to listen", || {
            process.assert_running();
            TcpStream::connect(self.port.addr()).is_ok()
        });
        self.process = Some(process);
    }

    pub fn stop(&mut self) {
        self.process = None;
    }

    /// Stops the KDC. The returned socket takes its connections, and never answers.
    pub fn fall_silent(&mut self) -> TcpListener {
        self.stop();
        TcpListener::bind(self.port.addr()).expect("the port of the KDC")
    }

    /// Runs these lines of `kadmin`.
    #[track_caller]
    pub fn administer(&self, script: &str) {
        run(self.command("/usr/sbin/kadmin.local"), script.as_bytes()).success();
    }

    /// Gives a principal a new key, and returns a new keytab with only that key.
    #[track_caller]
    pub fn change_key(&self, principal: &str) -> PathBuf {
        let keytab = self.keytab(principal).with_extension("new");
        self.administer(&format!("ktadd -k {} {principal}\n", keytab.display()));
        keytab
    }

    /// The number of lines in the KDC's log that have all these parts.
    pub fn count_lines(&self, parts: &[&str]) -> usize {
        let log = self.process.as_ref().map(Process::log).unwrap_or_default();
        log.lines().filter(|line| parts.iter().all(|part| line.contains(part))).count()
    }

    /// The `krb5.conf` of clients and servers.
    pub fn config(&self) -> PathBuf {
        self.dir.join("krb5.conf")
    }

    pub fn keytab(&self, principal: &str) -> PathBuf {
        self.dir.join(format!("{}.keytab", principal.replace('/', "_")))
    }

    /// A login module with the keytab of a principal, up to its `;`.
    pub fn module(&self, principal: &str) -> String {
        format!(
            "{MODULE} useKeyTab=true storeKey=true keyTab=\"{}\" principal=\"{principal}@{REALM}\";",
            self.keytab(principal).display()
        )
    }

    /// Runs `kinit`. Returns the new ticket cache, and a login module with it.
    #[track_caller]
    pub fn kinit(&self, principal: &str) -> (PathBuf, String) {
        let keytab = self.keytab(principal);
        let cache = keytab.with_extension("cache");
        let mut kinit = self.command("kinit");
        kinit.arg("-kt").arg(keytab).arg("-c").arg(&cache).arg(principal);
        run(kinit, b"").success();
        let module = format!("{MODULE} useTicketCache=true ticketCache=\"{}\";", cache.display());
        (cache, module)
    }

    /// Writes a JAAS file. Returns the Java properties that name it and `krb5.conf`.
    pub fn properties(&self, name: &str, jaas: &str) -> [(&'static str, String); 2] {
        let file = self.dir.join(format!("{name}.jaas"));
        std::fs::write(&file, jaas).expect("a file of the test");
        [
            ("java.security.auth.login.config", file.display().to_string()),
            ("java.security.krb5.conf", self.config().display().to_string()),
        ]
    }

    /// Returns [`Self::properties`] as options of a Java machine.
    pub fn options(&self, name: &str, jaas: &str) -> String {
        let properties = self.properties(name, jaas);
        properties.map(|(name, value)| format!("-D{name}={value}")).join(" ")
    }
}
