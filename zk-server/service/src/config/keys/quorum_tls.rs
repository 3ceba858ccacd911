//! Keys about TLS between servers (Java: `QuorumX509Util`).

use proto_security::tls::Revocation;

use super::tls::{ONE_LAYER, PASSWORDS, STORE_TYPE};
use crate::config::key::Key;
use crate::config::key::Kind::{Bool, Int, Text};

const SERVED: &str = "servers_connect_with_tls";
const HOSTS: &str = "observer_needs_a_certificate_for_its_host";
const SIDES: &str = "members_with_a_certificate_for_each_direction_elect_a_leader";
const OPTIONS: &str = "options_of_tls_between_servers_follow_their_keys";
const REVOKED: &str = "revoked_certificates_of_servers_are_refused";

#[rustfmt::skip]
pub(super) const KEYS: &[Key] = &[
    Key::prop("ssl.quorum.keyStore.location", Text, "", "3.5.5",
        "file with this server's private key and certificate for other servers").tested_by(SERVED),
    Key::prop("ssl.quorum.keyStore.password", Text, "", "3.5.5", "its password").tested_by(OPTIONS),
    Key::prop("ssl.quorum.keyStore.passwordPath", Text, "", "3.8",
        "file with its password, which applies first").tested_by(OPTIONS),
    Key::prop("ssl.quorum.trustStore.location", Text, "", "3.5.5",
        "file with the certificates by which servers trust each other").tested_by(SERVED),
    Key::prop("ssl.quorum.trustStore.password", Text, "", "3.5.5",
        "its password").tested_by(OPTIONS),
    Key::prop("ssl.quorum.trustStore.passwordPath", Text, "", "3.8",
        "file with its password, which applies first").tested_by(OPTIONS),
    Key::prop("ssl.quorum.clientAuth", Text, "need", "3.5.5",
        "whether servers that connect show a certificate: need, want or none").tested_by(OPTIONS),
    Key::prop("ssl.quorum.enabledProtocols", Text, "", "3.5.5",
        "TLSv1.2, TLSv1.3 or both, with a comma; both when unset").tested_by(OPTIONS),
    Key::prop("ssl.quorum.protocol", Text, "", "3.5.5",
        "the highest version of TLS, if ssl.quorum.enabledProtocols is unset").tested_by("protocol_key_limits_the_versions_of_tls"),
    Key::prop("ssl.quorum.ciphersuites", Text, "", "3.5.5",
        "cipher suites, with commas; all that are safe when unset").tested_by(OPTIONS),
    Key::prop("ssl.quorum.handshakeDetectionTimeoutMillis", Int, "5000", "3.5.5",
        "milliseconds that a server may be silent during its handshake").tested_by(OPTIONS),
    Key::prop("ssl.quorum.hostnameVerification", Bool, "true", "3.5.5",
        "the certificate of another server must be for its host").tested_by(HOSTS),
    Key::prop("ssl.quorum.clientHostnameVerification", Bool, "true", "3.9.4",
        "false: only the hosts of servers that are dialled are verified").tested_by(HOSTS),
    Key::prop("ssl.quorum.allowReverseDnsLookup", Bool, "true", "3.9.5",
        "a certificate may have a name of the server's address in the place of that address").tested_by(HOSTS),
    Key::prop("ssl.quorum.crl", Bool, "false", "3.5.5",
        "fetch the lists of revoked certificates from the URLs in the certificates").tested_by(REVOKED),
    Key::prop("ssl.quorum.crl.location", Text, "", "none",
        "This file lists the revoked certificates of members.").tested_by(REVOKED),
    Key::prop("ssl.quorum.ocsp", Bool, "false", "3.5.5",
        "ask whether certificates are revoked").with_refusal(&["false"], Revocation::NO_OCSP),
    Key::prop("ssl.quorum.context.supplier.class", Text, "", "3.5.5", "a class that makes the TLS context")
        .with_refusal(&[""], "no classes of Java run here: name the stores with ssl.quorum.keyStore.location and ssl.quorum.trustStore.location"),
    Key::prop("ssl.quorum.keyStore.type", Text, "", "3.5.5", "its format").with_note(STORE_TYPE),
    Key::prop("ssl.quorum.trustStore.type", Text, "", "3.5.5", "its format").with_note(STORE_TYPE),
    Key::prop("ssl.quorum.client.keyStore.location", Text, "", "3.10",
        "file with the private key and certificate for the connections that this server opens, in the place of ssl.quorum.keyStore.location").tested_by(SIDES),
    Key::prop("ssl.quorum.client.keyStore.password", Text, "", "3.10", "its password").tested_by(PASSWORDS),
    Key::prop("ssl.quorum.client.keyStore.passwordPath", Text, "", "3.10",
        "file with its password, which applies first").tested_by(PASSWORDS),
    Key::prop("ssl.quorum.client.keyStore.type", Text, "", "3.10", "its format").with_note(STORE_TYPE),
    Key::prop("ssl.quorum.server.trustStore.location", Text, "", "3.10",
        "file with the certificates by which servers that connect are trusted, in the place of ssl.quorum.trustStore.location").tested_by(SIDES),
    Key::prop("ssl.quorum.server.trustStore.password", Text, "", "3.10", "its password").tested_by(PASSWORDS),
    Key::prop("ssl.quorum.server.trustStore.passwordPath", Text, "", "3.10",
        "file with its password, which applies first").tested_by(PASSWORDS),
    Key::prop("ssl.quorum.server.trustStore.type", Text, "", "3.10", "its format").with_note(STORE_TYPE),
    Key::prop("ssl.quorum.sslProvider", Text, "JDK", "3.9", "implementation of TLS").with_note(ONE_LAYER),
    Key::prop("ssl.quorum.authProvider", Text, "", "3.5.5", "scheme that names peers by their certificates")
        .with_note("Apache's server does not apply it to other servers either"),
];
