//! Keys about ensembles. A standalone server reads few of them, in Java too.

use crate::config::key::Key;
use crate::config::key::Kind::{Bool, Int, Long, Text};

const QUORUM: &str = "members_make_an_ensemble";

pub(super) const KEYS: &[Key] = &[
    Key::cfg(
        "server.*",
        Text,
        "",
        "3.0",
        "host:port:port[:role][;[address:]port] of a server of the ensemble",
    )
    .tested_by("servers_have_addresses_of_ipv6"),
    Key::cfg("group*", Text, "", "3.2", "servers of a group").tested_by("groups_and_weights_decide_the_quorum"),
    Key::cfg("weight*", Text, "", "3.2", "weight of a server").tested_by("groups_and_weights_decide_the_quorum"),
    Key::cfg(
        "dynamicConfigFile",
        Text,
        "",
        "3.5",
        "file with the servers of the ensemble",
    )
    .tested_by("members_move_to_other_ports_while_they_run"),
    Key::cfg(
        "standaloneEnabled",
        Bool,
        "true",
        "3.5",
        "false: a single server runs as an ensemble of one",
    )
    .tested_by("an_ensemble_of_one_grows"),
    Key::cfg(
        "reconfigEnabled",
        Bool,
        "false",
        "3.5.3",
        "the reconfig request",
    )
    .tested_by("members_move_to_other_ports_while_they_run"),
    Key::cfg(
        "version",
        Text,
        "",
        "3.5",
        "version of the list of servers, hexadecimal; a dynamic file has it in its name",
    )
    .tested_by("the_list_in_zoo_cfg_has_its_version"),
    Key::cfg("initLimit", Int, "", "3.0", "ticks for a first sync").tested_by("no_server_waits_beyond_init_limit"),
    Key::cfg("syncLimit", Int, "", "3.0", "ticks between syncs").tested_by("stalled_learner_is_dropped_and_returns"),
    Key::prop(
        "failureDetectionMs",
        Int,
        "0",
        "none",
        "milliseconds of silence after which a server whose machine does not answer has failed; 0: syncLimit, as in Apache's",
    )
    .tested_by("leader_that_is_cut_off_gives_up_and_its_client_keeps_its_session"),
    Key::prop(
        "voter.clusterId",
        Text,
        "",
        "none",
        "makes this server the voter of a Kafka node, which writes this key: clients, elections and ZAB share clientPort",
    )
    .tested_by("voters_of_another_cluster_or_list_are_refused"),
    Key::prop(
        "voter.securityFile",
        Text,
        "",
        "none",
        "the file with the TLS and the users of a voter's port, which its node writes",
    )
    .tested_by("each_channel_needs_the_password_of_a_super_user"),
    Key::cfg(
        "connectToLearnerMasterLimit",
        Int,
        "",
        "3.6",
        "ticks for connecting to the leader",
    )
    .tested_by("names_are_looked_up_at_every_dial"),
    Key::cfg("electionAlg", Int, "3", "3.0", "election algorithm").with_refusal(
        &["3"],
        "Invalid electionAlg value. Only 3 is supported: take the line out",
    ),
    Key::cfg(
        "peerType",
        Text,
        "participant",
        "3.3",
        "participant or observer",
    )
    .tested_by(QUORUM),
    Key::cfg(
        "syncEnabled",
        Bool,
        "true",
        "3.5",
        "observers write log and snapshots",
    )
    .tested_by("an_observer_without_sync_lives_on_apaches_leader"),
    Key::prop(
        "observer.syncEnabled",
        Bool,
        "true",
        "3.5",
        "observers write log and snapshots",
    )
    .tested_by("an_observer_without_sync_lives_on_apaches_leader"),
    Key::cfg(
        "observerMasterPort",
        Int,
        "",
        "3.6",
        "port on which followers serve observers",
    )
    .tested_by("observers_live_on_followers"),
    Key::cfg(
        "quorumListenOnAllIPs",
        Bool,
        "false",
        "3.4.5",
        "listen for servers on all addresses",
    )
    .tested_by("a_server_may_listen_on_all_addresses"),
    Key::cfg(
        "localSessionsEnabled",
        Bool,
        "false",
        "3.5",
        "sessions that only one server knows",
    )
    .tested_by("members_decide_for_their_own_clients"),
    Key::cfg(
        "localSessionsUpgradingEnabled",
        Bool,
        "false",
        "3.5",
        "local sessions become global for ephemerals",
    )
    .tested_by("local_sessions_stay_until_they_create_an_ephemeral"),
    Key::cfg("sslQuorum", Bool, "false", "3.5.5", "TLS between servers")
        .tested_by("servers_connect_with_tls"),
    Key::cfg(
        "portUnification",
        Bool,
        "false",
        "3.5.5",
        "TLS and plain text between servers",
    )
    .tested_by("a_running_ensemble_moves_to_tls"),
    Key::cfg(
        "sslQuorumReloadCertFiles",
        Bool,
        "false",
        "3.5.5",
        "read changed certificates again",
    )
    .with_note("changed key stores and trust stores are read again always"),
    Key::cfg(
        "quorum.auth.enableSasl",
        Bool,
        "false",
        "3.4.10",
        "SASL between servers",
    )
    .tested_by("servers_log_in_at_each_other"),
    Key::cfg(
        "quorum.auth.serverRequireSasl",
        Bool,
        "false",
        "3.4.10",
        "servers must come with SASL",
    )
    .tested_by("servers_log_in_at_each_other"),
    Key::cfg(
        "quorum.auth.learnerRequireSasl",
        Bool,
        "false",
        "3.4.10",
        "learners must use SASL",
    )
    .tested_by("servers_log_in_at_each_other"),
    Key::cfg(
        "quorum.auth.learner.saslLoginContext",
        Text,
        "QuorumLearner",
        "3.4.10",
        "section of the JAAS file",
    )
    .tested_by("servers_log_in_at_each_other"),
    Key::cfg(
        "quorum.auth.server.saslLoginContext",
        Text,
        "QuorumServer",
        "3.4.10",
        "section of the JAAS file",
    )
    .tested_by("servers_log_in_at_each_other"),
    Key::cfg(
        "quorum.auth.kerberos.servicePrincipal",
        Text,
        "zkquorum/localhost",
        "3.4.10",
        "principal of the servers",
    )
    .tested_by("servers_log_in_with_kerberos"),
    Key::cfg(
        "quorum.cnxn.threads.size",
        Int,
        "20",
        "3.4.10",
        "threads for election connections",
    )
    .with_note("connections for elections need no threads here"),
    Key::cfg(
        "multiAddress.enabled",
        Bool,
        "false",
        "3.6",
        "several addresses a server",
    )
    .or_property()
    .tested_by("a_server_is_reached_at_any_of_its_addresses"),
    Key::cfg(
        "multiAddress.reachabilityCheckEnabled",
        Bool,
        "true",
        "3.6",
        "leave an address of a server that has others when it does not answer",
    )
    .or_property()
    .tested_by("an_address_that_is_not_checked_has_the_whole_cnx_timeout"),
    Key::cfg(
        "multiAddress.reachabilityCheckTimeoutMs",
        Int,
        "1000",
        "3.6",
        "milliseconds until such an address is left",
    )
    .or_property()
    .tested_by("a_server_is_reached_at_any_of_its_addresses"),
    Key::cfg(
        "oraclePath",
        Text,
        "",
        "3.7",
        "file of the oracle of two servers",
    )
    .tested_by("an_oracle_decides_which_of_two_continues"),
    Key::prop(
        "leaderServes",
        Text,
        "yes",
        "3.0",
        "the leader serves clients",
    )
    .tested_by("members_decide_for_their_own_clients"),
    Key::prop(
        "cnxTimeout",
        Int,
        "5000",
        "3.0",
        "timeout of election connections",
    )
    .tested_by("connections_of_the_election_port_obey_their_options"),
    Key::prop(
        "quorumCnxnTimeoutMs",
        Int,
        "-1",
        "3.6",
        "milliseconds in which a new election connection says who it is; -1: cnxTimeout (syncLimit in Java)",
    )
    .tested_by("connections_of_the_election_port_obey_their_options"),
    Key::prop(
        "electionPortBindRetry",
        Int,
        "3",
        "3.6",
        "tries to bind the election port",
    )
    .tested_by("the_election_port_is_tried_as_often_as_configured"),
    Key::prop(
        "tcpKeepAlive",
        Bool,
        "false",
        "3.4.11",
        "keep-alive between servers",
    )
    .tested_by("connections_of_the_election_port_obey_their_options"),
    Key::prop(
        "fastleader.minNotificationInterval",
        Int,
        "200",
        "3.6",
        "milliseconds between notifications, at least",
    )
    .tested_by("votes_are_repeated_as_often_as_configured"),
    Key::prop(
        "fastleader.maxNotificationInterval",
        Int,
        "3000",
        "3.6",
        "milliseconds between notifications, at most (60000 in Java)",
    )
    .tested_by("votes_are_repeated_as_often_as_configured"),
    Key::prop(
        "leader.maxTimeToWaitForEpoch",
        Int,
        "-1",
        "3.6",
        "milliseconds that a leader waits for an epoch",
    )
    .tested_by("a_leader_that_cannot_be_reached_is_left_and_knows_it"),
    Key::prop(
        "leader.maxConcurrentSnapSyncs",
        Int,
        "10",
        "3.6",
        "snapshots sent at a time",
    )
    .tested_by("learners_are_synchronised_as_configured"),
    Key::prop(
        "leader.maxConcurrentDiffSyncs",
        Int,
        "100",
        "3.6",
        "differences sent at a time",
    )
    .tested_by("learners_are_synchronised_as_configured"),
    Key::prop(
        "leader.ackLoggingFrequency",
        Int,
        "1000",
        "3.6",
        "the latency of every so many acknowledgements is measured",
    )
    .tested_by("members_show_what_javas_members_show"),
    Key::prop(
        "leader.closeSocketAsync",
        Bool,
        "false",
        "3.7",
        "close sockets in another thread",
    )
    .with_note("nothing waits here for a socket to be closed or written"),
    Key::prop(
        "learner.closeSocketAsync",
        Bool,
        "false",
        "3.7",
        "close sockets in another thread",
    )
    .with_note("nothing waits here for a socket to be closed or written"),
    Key::prop(
        "learner.asyncSending",
        Bool,
        "false",
        "3.7",
        "send packets in another thread",
    )
    .with_note("nothing waits here for a socket to be closed or written"),
    Key::prop(
        "leaderConnectDelayDuringRetryMs",
        Int,
        "100",
        "3.6",
        "milliseconds between tries to connect to the leader",
    )
    .tested_by("a_follower_dials_its_leader_as_often_as_configured"),
    Key::prop(
        "observer.reconnectDelayMs",
        Long,
        "0",
        "3.6",
        "milliseconds before an observer connects again",
    )
    .tested_by("an_observer_waits_before_it_connects_to_the_leader"),
    Key::prop(
        "observer.election.DelayMs",
        Long,
        "200",
        "3.6",
        "milliseconds before an observer takes part in an election",
    )
    .tested_by("an_observer_waits_before_it_looks_again"),
    Key::prop(
        "observerMaster.sizeLimit",
        Int,
        "33554432",
        "3.6",
        "bytes kept for observers",
    )
    .with_note(
        "a follower needs nothing for observers beside its last transactions (commitLogCount) and its log",
    ),
    Key::prop(
        "forceSnapshotSync",
        Bool,
        "false",
        "3.6",
        "sync followers by snapshot always",
    )
    .tested_by("learners_are_synchronised_as_configured"),
    Key::prop(
        "forward_learner_requests_to_commit_processor_disabled",
        Bool,
        "false",
        "3.7",
        "do not keep learners' requests in the commit processor",
    )
    .with_note("requests of learners pass through no queues of processors here"),
    Key::prop(
        "follower.skipLearnerRequestToNextProcessor",
        Bool,
        "false",
        "3.9",
        "followers do not pass on learners' requests",
    )
    .with_note("requests of learners pass through no queues of processors here"),
    Key::bare(
        "readonlymode.enabled",
        Bool,
        "false",
        "3.4",
        "serve reads while there is no quorum; isro is answered",
    )
    .tested_by("members_without_a_quorum_let_clients_read"),
    Key::bare(
        "leader.nodelay",
        Bool,
        "true",
        "3.0",
        "TCP_NODELAY on the leader's sockets",
    )
    .tested_by("each_end_delays_small_packets_as_configured"),
    Key::bare(
        "follower.nodelay",
        Bool,
        "true",
        "3.0",
        "TCP_NODELAY on followers' sockets",
    )
    .tested_by("each_end_delays_small_packets_as_configured"),
];
