//! `--check [--json] FILE`: reads everything as a start does, and prints what counts. Opens no port and writes nothing.

use std::collections::BTreeSet;
use std::path::Path;
use std::process::ExitCode;

use proto_runtime::logging::without_hidden;
use proto_security::tls;
use proto_status::check::ProblemKind::{self, Expiry, Security};
use proto_status::check::{Problem, Report};
use zk_service::config::{self, Config, JvmFlags};
use zk_service::net::peer_tls::PeerTls;
use zk_service::net::secure::Secure;
use zk_service::start;
use zk_service::store::{RealDisk, logs_alone};

use crate::{INVALID, UNEXPECTED, USAGE, log_config, open_ports, print_error};

pub(crate) fn run(arguments: &[String], flags: JvmFlags) -> ExitCode {
    proto_runtime::process::console::exit_on_broken_pipe();
    let (json, files): (Vec<_>, Vec<_>) = arguments.iter().partition(|word| *word == "--json");
    let [file] = files[..] else {
        print_error(&USAGE);
        return ExitCode::from(INVALID);
    };

    let file = Path::new(file);
    let mut check = Check::default();
    let code = check.check_file(file, flags).err().unwrap_or(0);
    let Check { mut report, lines } = check;
    if json.is_empty() {
        lines.iter().for_each(|line| println!("{line}"));
        report.errors.iter().take(1).for_each(|error| print_error(error));
    } else {
        for problem in report.errors.iter_mut().chain(&mut report.warnings) {
            problem.message = without_hidden(&problem.message).into_owned();
        }
        println!("{}", report.into_json(file, |key| config::keys::find(key).is_some()));
    }
    ExitCode::from(code)
}

#[derive(Default)]
struct Check {
    report: Report,
    /// the output for people
    lines: Vec<String>,
}

impl Check {
    /// The error is the exit code.
    fn check_file(&mut self, file: &Path, flags: JvmFlags) -> Result<(), u8> {
        let (config, _) = config::load(file, flags).map_err(|error| {
            error.warnings.iter().for_each(|warning| self.warn(warning.clone()));
            self.report.errors.push(error.problem());
            self.report.errors.extend(error.next.as_deref().cloned());
            error.exit_code()
        })?;
        config.warnings.iter().for_each(|warning| self.warn(warning.clone()));
        self.report.values.clone_from(&config.in_force);
        if let Err(why) = log_config(Some(file)) {
            self.report.errors.push(ProblemKind::File.on_machine(why));
            return Err(INVALID);
        }

        for warning in start::folder_warnings(&config) {
            self.warn(Problem { message: format!("{warning}."), ..warning });
        }

        let check_keytabs = |()| start::check_keytabs(&config).map_err(|error| error.to_string());
        if let Err(why) = self.check_certificates(&config).and_then(check_keytabs) {
            self.report.errors.push(Security.on_machine(why));
            return Err(UNEXPECTED);
        }

        let refusal =
            logs_alone::predict_refusal(&RealDisk, &config.data_log_dir, &config.data_dir);
        if let Some(error) = refusal
            && !config.files.trust_empty_snapshot
        {
            self.report.errors.push(ProblemKind::Setting.on_machine(error.to_string()));
            return Err(UNEXPECTED);
        }

        self.lines.extend(open_ports::describe(&config));
        self.lines.extend(config.notes.iter().map(|note| format!("note: {note}")));
        if !config.data_dir.exists() {
            self.lines.push(format!("note: {} does not exist yet.", config.data_dir.display()));
        }

        self.lines.extend(config.in_force.iter().map(ToString::to_string));
        self.lines.push(match config.server_id {
            Some(id) if config.members.distributed => {
                format!("{}: right, for server {id} of the ensemble.", file.display())
            }
            _ => format!("{}: right, for a server that is alone.", file.display()),
        });
        Ok(())
    }

    /// Adds this server's certificates, and their faults.
    fn check_certificates(&mut self, config: &Config) -> Result<(), String> {
        if let Some(servers) = PeerTls::new(config).map_err(|error| error.to_string())? {
            let runtime = tokio::runtime::Builder::new_current_thread().enable_time().build();
            let runtime = runtime.map_err(|error| format!("cannot look up names: {error}"))?;
            let tls = &config.quorum_tls;
            let notes = [tls.settings.store_notes(), tls.dialling.store_notes()].concat();
            self.warn_all(Security, Vec::from_iter(BTreeSet::from_iter(notes)));
            self.warn_all(Security, runtime.block_on(PeerTls::certificate_warnings(config)));
            self.add_certificates(&servers.certificates());
        }

        let admin = &config.admin;
        let metrics = &config.metrics;
        let of_admin = if admin.enabled { admin.tls.as_ref() } else { None };
        let has_secure_metrics = metrics.prometheus && metrics.ports.secure.is_some();
        let of_metrics = has_secure_metrics.then(|| metrics.ports.acceptor());
        for acceptor in of_admin.map(|tls| tls.acceptor()).into_iter().chain(of_metrics) {
            match acceptor {
                Ok(acceptor) => {
                    let live = acceptor.live();
                    self.warn_all(Security, live.settings().own_warnings(&[tls::Usage::Server]));
                    self.add_certificates(&live.certificates());
                }
                Err(why) => self.warn(
                    Security.on_machine(format!("{why}. The server runs without that port.")),
                ),
            }
        }

        let Some(secure) = Secure::new(config).map_err(|error| error.to_string())? else {
            return Ok(());
        };

        self.warn_all(Security, config.tls.settings.store_notes());
        self.warn_all(Security, secure.certificate_warnings(config));
        self.add_certificates(&secure.certificates());
        Ok(())
    }

    fn warn(&mut self, warning: Problem) {
        self.lines.push(format!("warning: {warning}"));
        self.report.warnings.push(warning);
    }

    fn warn_all(&mut self, kind: ProblemKind, warnings: Vec<String>) {
        for warning in warnings {
            self.warn(kind.on_machine(format!("{warning}.")));
        }
    }

    fn add_certificates(&mut self, all: &[tls::Summary]) {
        self.warn_all(Expiry, tls::expiry_warnings(all));
        for own in all {
            self.lines.push(format!(
                "certificate: {}, for {}, issued by {}, last day {}",
                own.subject,
                own.names.join(" "),
                own.issuer,
                tls::format_date(own.not_after)
            ));
        }
    }
}
