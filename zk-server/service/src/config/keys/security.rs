//! Keys about authentication, SASL and Kerberos.

use crate::config::key::Key;
use crate::config::key::Kind::{Bool, Long, Text};

const RENEWAL: &str = "the server gets a new ticket from the keytab before the old one expires";
const CLIENT: &str = "clients read it, a server does not";
const NO_PROVIDER: &str = "this server has no such provider (digest, ip, ensemble, x509 and sasl are built in): clients that ask for its scheme are refused, all others are served";
const BUILT_IN: &[&str] = &[
    "org.apache.zookeeper.server.auth.DigestAuthenticationProvider",
    "org.apache.zookeeper.server.auth.IPAuthenticationProvider",
    "org.apache.zookeeper.server.auth.EnsembleAuthenticationProvider",
    "org.apache.zookeeper.server.auth.X509AuthenticationProvider",
    "org.apache.zookeeper.server.auth.SASLAuthenticationProvider",
];
const LOGIN: &str = "clients_log_in_and_their_names_stand_in_acls";
const KERBEROS: &str = "clients_log_in_with_kerberos";
const SUPER: &str = "super_users_may_do_everything";
const ENFORCED: &str = "only_clients_with_an_enforced_identity_are_served";

#[rustfmt::skip]
pub(super) const KEYS: &[Key] = &[
    Key::prop("DigestAuthenticationProvider.enabled", Bool, "true", "3.7",
        "the digest scheme").tested_by("digest_and_super_follow_their_keys"),
    Key::prop("DigestAuthenticationProvider.superDigest", Text, "", "3.2",
        "user:hash of the super user").tested_by("digest_and_super_follow_their_keys"),
    Key::prop("DigestAuthenticationProvider.digestAlg", Text, "SHA1", "3.7",
        "hash of the digest scheme").tested_by("digest_and_super_follow_their_keys"),
    Key::prop("IPAuthenticationProvider.usexforwardedfor", Bool, "false", "3.9.1",
        "the AdminServer takes the client's address from X-Forwarded-For")
        .tested_by("only_administrators_of_the_root_may_run_snapshot_and_restore"),
    Key::prop("SASLAuthenticationProvider.superPassword", Text, "", "3.4",
        "password of the SASL super user").tested_by(SUPER),
    Key::prop("superUser", Text, "", "3.6", "super user of SASL").tested_by(SUPER),
    Key::prop("superUser.*", Text, "", "3.9", "further super users of SASL").tested_by(SUPER),
    Key::prop("authProvider.*", Text, "", "3.4",
        "class of an authentication scheme").with_warning(BUILT_IN, NO_PROVIDER),
    Key::prop("ensembleAuthName", Text, "", "3.6",
        "name that clients must give with the scheme ensemble").tested_by("a_client_of_another_ensemble_is_closed"),
    Key::prop("sessionRequireClientSASLAuth", Bool, "false", "3.6",
        "only clients with SASL are served").tested_by("only_clients_that_log_in_are_served"),
    Key::prop("allowSaslFailedClients", Bool, "false", "3.4",
        "clients whose SASL failed stay connected").tested_by("a_failed_login_closes_the_connection_or_not"),
    Key::prop("enforce.auth.enabled", Bool, "false", "3.7",
        "only authenticated clients are served").tested_by(ENFORCED),
    Key::prop("enforce.auth.schemes", Text, "", "3.7",
        "schemes that count as authenticated").tested_by(ENFORCED),
    Key::prop("kafka.protectedRoots", Text, "", "none",
        "Clients need an identity to [change the znodes of the Kafka clusters](zookeeper.md#kafkas-znodes) with these chroots. `/` stands for no chroot.")
        .tested_by("protected_roots_need_an_identity_on_each_member"),
    Key::prop("letAnySaslUserDoX", Text, "", "3.4",
        "one permission for all SASL users").tested_by(LOGIN),
    Key::prop("requireKerberosConfig", Bool, "false", "3.4",
        "fail without a Kerberos realm").with_note("a start fails whenever Kerberos is configured and cannot work"),
    Key::prop("security.auth_to_local", Text, "DEFAULT", "3.4",
        "mapping of principals").tested_by(KERBEROS),
    Key::prop("kerberos.canonicalizeHostNames", Bool, "false", "3.7",
        "canonical host names in principals").tested_by("servers_log_in_with_kerberos"),
    Key::prop("kerberos.removeHostFromPrincipal", Bool, "false", "3.4",
        "cut the host from principals").tested_by(KERBEROS),
    Key::prop("kerberos.removeRealmFromPrincipal", Bool, "false", "3.4",
        "cut the realm from principals").tested_by(KERBEROS),
    Key::prop("kerberos.minReLoginTimeMs", Long, "60000", "3.6",
        "milliseconds between Kerberos logins").with_note(RENEWAL),
    Key::prop("kerberos.shutdownTimeoutMs", Long, "5000", "3.10",
        "milliseconds that a stop waits for the renewal of tickets").with_note(RENEWAL),
    Key::prop("kinit", Text, "/usr/bin/kinit", "3.4", "the kinit program").with_note(RENEWAL),
    Key::prop("server.realm", Text, "", "3.5", "Kerberos realm").with_note(CLIENT),
    Key::prop("server.principal", Text, "", "3.5", "principal of the server").with_note(CLIENT),
    Key::prop("sasl.serverconfig", Text, "Server", "3.4",
        "section of the JAAS file").tested_by(SUPER),
    Key::prop("sasl.clientconfig", Text, "Client", "3.4",
        "section of the JAAS file").with_note(CLIENT),
    Key::prop("sasl.client", Bool, "true", "3.4", "SASL of clients").with_note(CLIENT),
    Key::prop("sasl.client.username", Text, "zookeeper", "3.4",
        "user part of the principal").with_note(CLIENT),
    Key::prop("sasl.client.canonicalize.hostname", Bool, "true", "3.5.5",
        "canonical host names").with_note(CLIENT),
    Key::prop("sasl.client.allowReverseDnsLookup", Bool, "false", "3.10",
        "names of servers from their addresses").with_note(CLIENT),
    Key::prop("hostProvider.dnsSrvRefreshIntervalSeconds", Long, "60", "3.10",
        "seconds between look-ups of the servers behind a DNS name").with_note(CLIENT),
    Key::prop("shuffleDnsResponse", Bool, "false", "3.10",
        "any of a server's addresses, not the first").with_note(CLIENT),
    Key::prop("disableAutoWatchReset", Bool, "false", "3.3",
        "clients do not set watches again").with_note(CLIENT),
    Key::prop("clientCnxnSocket", Text, "", "3.4",
        "class of the client's network layer").with_note(CLIENT),
    Key::prop("client.secure", Bool, "false", "3.5", "TLS of clients").with_note(CLIENT),
    Key::prop("request.timeout", Long, "0", "3.5",
        "milliseconds that clients wait for an answer").with_note(CLIENT),
    Key::bare("java.security.auth.login.config", Text, "", "3.4", "the JAAS file").tested_by(LOGIN),
    Key::bare("sun.security.jgss.native", Bool, "false", "3.4",
        "the system's Kerberos library").with_note("this server always uses the system's library"),
    Key::bare("jdk.tls.rejectClientInitiatedRenegotiation", Bool, "true", "3.5.5",
        "no TLS renegotiation").with_note("no TLS connection is renegotiated here"),
];
