//! Keys about TLS for clients (Java: `X509Util`, `ClientX509Util`, `NettyServerCnxnFactory`).

use proto_security::tls::Revocation;

use crate::config::key::Key;
use crate::config::key::Kind::{Bool, Int, Text};

pub(super) const ONE_LAYER: &str =
    "this server has one implementation of TLS, and the other keys decide whom it admits";
pub(super) const STORE_TYPE: &str =
    "the content of the file shows its format, and a port with an unreadable store does not open";
const SIDES: &str = "separate_trust_store_decides_which_clients_connect";
const SERVED: &str = "clients_connect_with_tls";
pub(super) const PASSWORDS: &str = "each_side_has_its_own_stores_and_passwords";
const STORES: &str = "stores_open_with_passwords_and_password_files";
const REVOKED: &str = "revoked_certificates_of_clients_are_refused";

#[rustfmt::skip]
pub(super) const KEYS: &[Key] = &[
    Key::cfg("secureClientPort", Int, "", "3.5.1",
        "port on which clients connect with TLS").tested_by(SERVED),
    Key::cfg("secureClientPortAddress", Text, "", "3.5.1",
        "address of the TLS port; all when unset").tested_by("secure_port_address_is_listened_on"),
    Key::prop("client.portUnification", Bool, "false", "3.5.7",
        "clientPort takes TLS and plain text").tested_by("one_port_serves_tls_and_plain_text"),
    Key::prop("ssl.keyStore.location", Text, "", "3.5.1",
        "file with this server's private key and certificate").tested_by(SERVED),
    Key::prop("ssl.keyStore.password", Text, "", "3.5.1", "its password").tested_by(STORES),
    Key::prop("ssl.keyStore.passwordPath", Text, "", "3.8",
        "file with its password, which applies first").tested_by(STORES),
    Key::prop("ssl.keyStore.type", Text, "", "3.5.5",
        "its format").with_note(STORE_TYPE),
    Key::prop("ssl.trustStore.location", Text, "", "3.5.1",
        "file with the certificates by which clients are trusted").tested_by(SERVED),
    Key::prop("ssl.trustStore.password", Text, "", "3.5.1", "its password").tested_by(STORES),
    Key::prop("ssl.trustStore.passwordPath", Text, "", "3.8",
        "file with its password, which applies first").tested_by(STORES),
    Key::prop("ssl.trustStore.type", Text, "", "3.5.5",
        "its format").with_note(STORE_TYPE),
    Key::prop("ssl.clientAuth", Text, "need", "3.5.5",
        "whether clients show a certificate: need, want or none").tested_by("client_certificates_are_needed_wanted_or_not_asked_for"),
    Key::prop("ssl.enabledProtocols", Text, "", "3.5.5",
        "TLSv1.2, TLSv1.3 or both, with a comma; both when unset").tested_by("protocols_and_cipher_suites_follow_their_keys"),
    Key::prop("ssl.ciphersuites", Text, "", "3.5.5",
        "cipher suites, with commas; all that are safe when unset").tested_by("protocols_and_cipher_suites_follow_their_keys"),
    Key::prop("ssl.handshakeDetectionTimeoutMillis", Int, "5000", "3.5.5",
        "milliseconds that a client may be silent during its handshake").tested_by("refused_handshakes_are_logged_once"),
    Key::prop("netty.server.outstandingHandshake.limit", Int, "-1", "3.6",
        "TLS handshakes at a time; -1: 2000").tested_by("handshakes_over_the_limit_are_closed"),
    Key::prop("X509AuthenticationProvider.superUser", Text, "", "3.5.1",
        "certificate name of the super user").tested_by("certificates_are_identities_of_access_control_lists"),
    Key::prop("ssl.protocol", Text, "", "3.5.5",
        "the only version of TLS, if ssl.enabledProtocols is unset").tested_by("protocol_key_limits_the_versions_of_tls"),
    Key::prop("ssl.hostnameVerification", Bool, "true", "3.5.5",
        "false: ssl.clientHostnameVerification does not apply").tested_by("client_needs_a_certificate_for_its_host_on_request"),
    Key::prop("ssl.clientHostnameVerification", Bool, "false", "3.9.4",
        "the certificate of a client must be for its host").tested_by("client_needs_a_certificate_for_its_host_on_request"),
    Key::prop("ssl.allowReverseDnsLookup", Bool, "false", "3.9.5",
        "a certificate may have the name of the client's address in the place of that address")
        .tested_by("client_needs_a_certificate_for_its_host_on_request"),
    Key::prop("ssl.crl", Bool, "false", "3.5.5",
        "fetch the lists of revoked certificates from the URLs in the certificates").tested_by(REVOKED),
    Key::prop("ssl.crl.location", Text, "", "none",
        "This file lists [the revoked certificates](tls.md#revoked-certificates) of clients.").tested_by(REVOKED),
    Key::prop("ssl.allowWeakCertificates", Bool, "false", "none",
        "The server accepts [weak certificates](tls.md#weak-certificates).").tested_by("one_key_admits_weak_certificates"),
    Key::prop("ssl.ocsp", Bool, "false", "3.5.5",
        "ask whether certificates are revoked").with_refusal(&["false"], Revocation::NO_OCSP),
    Key::prop("ssl.context.supplier.class", Text, "", "3.5.5", "a class that makes the TLS context")
        .with_refusal(&[""], "no classes of Java run here: name the stores with ssl.keyStore.location and \
                     ssl.trustStore.location"),
    Key::prop("ssl.authProvider", Text, "x509", "3.5.1", "scheme that names clients by their certificates")
        .with_refusal(&["x509"], "no other scheme than x509 reads certificates here: take the line out"),
    Key::prop("ssl.sslProvider", Text, "JDK", "3.9", "implementation of TLS").with_note(ONE_LAYER),
    Key::prop("ssl.server.trustStore.location", Text, "", "3.10",
        "file with the certificates by which clients are trusted, in the place of ssl.trustStore.location").tested_by(SIDES),
    Key::prop("ssl.server.trustStore.password", Text, "", "3.10", "its password").tested_by(PASSWORDS),
    Key::prop("ssl.server.trustStore.passwordPath", Text, "", "3.10",
        "file with its password, which applies first").tested_by(PASSWORDS),
    Key::prop("ssl.server.trustStore.type", Text, "", "3.10", "its format").with_note(STORE_TYPE),
    Key::prop("ssl.client.keyStore.location", Text, "", "3.10",
        "file with the private key and certificate with which zkServer.sh status, the doctor and the status page connect").tested_by(SIDES),
    Key::prop("ssl.client.keyStore.password", Text, "", "3.10", "its password").tested_by(PASSWORDS),
    Key::prop("ssl.client.keyStore.passwordPath", Text, "", "3.10",
        "file with its password, which applies first").tested_by(PASSWORDS),
    Key::prop("ssl.client.keyStore.type", Text, "", "3.10", "its format").with_note(STORE_TYPE),
    Key::bare("com.sun.net.ssl.checkRevocation", Bool, "false", "3.10",
        "true: each port with TLS needs lists of revoked certificates, or the start ends").tested_by("javas_check_of_revocations_needs_lists"),
    Key::prop("client.certReload", Bool, "false", "3.9",
        "read changed certificates again").with_note("changed key stores and trust stores are read again always"),
    Key::prop("fips-mode", Bool, "true", "3.8.2",
        "true, if it is set: no logins by DIGEST-MD5").tested_by("observer_needs_a_certificate_for_its_host"),
];
