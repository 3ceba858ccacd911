//! The viewers that may read records. The page has no login, and reads with the broker's own rights.

use broker_common::config::KafkaConfig;
use proto_page::{Audience, Viewer};
use proto_status::http::host::is_own_name;

const KEY: &str = "metrics.http.records";

pub(super) const HAS_AUTHORIZER: &str = "The cluster has an authorizer, so this page shows no records. kafka-browse.sh \
    shows them with your own login: give it --bootstrap-server, and your client's file as --command-config.";

/// The error is a sentence for the viewer. `tunnel` is the command that makes a viewer local, except in a container.
pub(in crate::monitor::status) fn check(
    config: &KafkaConfig,
    viewer: &Viewer,
    tunnel: Option<&str>,
) -> Result<(), String> {
    if config.access.is_some() {
        return Err(HAS_AUTHORIZER.to_owned());
    }

    let mut protocols = config.listeners.iter().map(|listener| listener.protocol);
    let is_open = protocols.any(|protocol| !protocol.has_tls() && !protocol.has_sasl());
    match Audience::parse(&config.metrics_http_records).unwrap_or(Audience::Off) {
        Audience::Off => Err(format!("The page shows no records: {KEY}=off.")),
        _ if !is_open && !config.settings.is_set(KEY) => Err(format!(
            "Each listener of this broker has TLS or a login, so the page shows no records. With {KEY}=local it shows \
             them to every user of this machine."
        )),
        _ if viewer.is_local => Ok(()),
        Audience::Local => Err(match tunnel {
            Some(tunnel) => format!(
                "The page shows records only on its own machine, under the name localhost. From another machine run \
                 {tunnel}, or set {KEY}=all for every client that reaches this port."
            ),
            None => format!(
                "The page shows records only inside its container. With {KEY}=all it shows them to every client that \
                 reaches this port."
            ),
        }),
        Audience::All => {
            let mut own: Vec<String> =
                config.advertised_listeners.iter().map(|listener| listener.host.clone()).collect();
            own.push(proto_runtime::net::names::host_name());

            if viewer.host.as_ref().is_some_and(|host| is_own_name(host, &own)) {
                Ok(())
            } else {
                Err(
                    "The page shows records only under an address of this machine, its name, or a host of \
                     advertised.listeners."
                        .to_owned(),
                )
            }
        }
    }
}
