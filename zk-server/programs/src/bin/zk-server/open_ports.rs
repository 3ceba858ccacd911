//! Lines of `--check` about the users that may log in, and the ports that accept any peer.

use proto_security::tls::ClientAuth;
use zk_service::config::Config;

pub(crate) fn describe(config: &Config) -> Vec<String> {
    let mut lines = Vec::new();
    if let Some(users) = &config.access.logins.users {
        let names: Vec<&str> = users.keys().map(String::as_str).collect();
        lines.push(format!("users: {}", names.join(", ")));
    }

    let needs_certificate = config.tls.settings.client_auth == ClientAuth::Need;
    let secure = if needs_certificate { None } else { config.tls.port.as_ref() };
    for port in config.client.iter().chain(secure) {
        if !config.access.enforced {
            lines.push(format!(
                "port {} accepts any client: only ACLs protect the znodes",
                port.port
            ));
        }
    }

    let tls = &config.quorum_tls;
    let needs_certificate =
        tls.is_dialled && !tls.is_unified && tls.settings.client_auth == ClientAuth::Need;
    let needs_login = (config.quorum_auth.as_ref()).is_some_and(|auth| auth.is_required);
    if config.members.distributed && !needs_certificate && !needs_login {
        lines.push("the ports for quorum and elections accept any server".to_owned());
    }
    lines
}
