//! Keys about ports, connections and session timeouts.

use crate::config::key::Key;
use crate::config::key::Kind::{Bool, Float, Int, Text};

const ONE_LAYER: &str = "there is one network layer here, an event loop on tokio";
const BUCKET: &str = "connections_over_the_tokens_are_closed";
const BLUE: &str = "the_chance_of_being_dropped_follows_the_load";
const WEIGHTS: &str = "weights_make_new_sessions_dearer";

#[rustfmt::skip]
pub(super) const KEYS: &[Key] = &[
    Key::cfg("clientPort", Int, "", "3.0",
        "port on which clients connect").tested_by("four_letter_words_answer_as_java"),
    Key::cfg("clientPortAddress", Text, "", "3.3",
        "address to listen on; all when unset").tested_by("client_port_address_is_listened_on"),
    Key::cfg("clientPortListenBacklog", Int, "-1", "3.6",
        "length of the queue of connections not yet accepted; -1: what the system allows (50 in Java)")
        .tested_by("the_backlog_bounds_connections_not_yet_accepted"),
    Key::cfg("tickTime", Int, "3000", "3.0",
        "basic unit of time in milliseconds").tested_by("session_timeouts_follow_tick_and_limits"),
    Key::cfg("minSessionTimeout", Int, "-1", "3.3",
        "shortest session timeout in milliseconds; -1: 2 ticks").tested_by("session_timeouts_follow_tick_and_limits"),
    Key::cfg("maxSessionTimeout", Int, "-1", "3.3",
        "longest session timeout in milliseconds; -1: 20 ticks").tested_by("session_timeouts_follow_tick_and_limits"),
    Key::cfg("maxClientCnxns", Int, "60", "3.3",
        "connections that one address may hold; 0: no limit").tested_by("max_client_cnxns_limits_an_address"),
    Key::prop("maxCnxns", Int, "0", "3.6",
        "connections in all; 0: no limit").tested_by("max_cnxns_limits_all_connections"),
    Key::prop("clientTcpKeepAlive", Bool, "false", "3.6.1",
        "TCP keep-alive on connections of clients").tested_by("keep_alive_is_set_on_clients_sockets"),
    Key::prop("nio.sessionlessCnxnTimeout", Int, "10000", "3.5",
        "milliseconds after which a connection without session is closed").tested_by("half_open_connections_time_out"),
    Key::prop("nio.numSelectorThreads", Int, "", "3.5", "selector threads").with_note(ONE_LAYER),
    Key::prop("nio.numWorkerThreads", Int, "", "3.5", "worker threads").with_note(ONE_LAYER),
    Key::prop("nio.directBufferBytes", Int, "65536", "3.5",
        "size of the direct buffers").with_note(ONE_LAYER),
    Key::prop("nio.shutdownTimeout", Int, "5000", "3.5",
        "milliseconds given to the worker threads at the end").with_note(ONE_LAYER),
    Key::prop("serverCnxnFactory", Text, "", "3.4",
        "class of the network layer").with_note(ONE_LAYER),
    Key::prop("netty.advancedFlowControl.enabled", Bool, "false", "3.6",
        "flow control of the Netty layer").with_note(ONE_LAYER),
    Key::prop("netty.server.earlyDropSecureConnectionHandshakes", Bool, "false", "3.9",
        "drop TLS connections while the server is not serving")
        .with_note("a handshake takes nothing from a server that is not serving"),
    Key::prop("connection_throttle_tokens", Int, "0", "3.6",
        "size of the token bucket for new connections; 0: off").tested_by(BUCKET),
    Key::prop("connection_throttle_fill_time", Int, "1", "3.6",
        "milliseconds between refills").tested_by(BUCKET),
    Key::prop("connection_throttle_fill_count", Int, "1", "3.6",
        "tokens of a refill").tested_by(BUCKET),
    Key::prop("connection_throttle_freeze_time", Int, "-1", "3.6",
        "milliseconds between adjustments of the dropping rate").tested_by(BLUE),
    Key::prop("connection_throttle_drop_increase", Float, "0.02", "3.6",
        "step up of the dropping rate").tested_by(BLUE),
    Key::prop("connection_throttle_drop_decrease", Float, "0.002", "3.6",
        "step down of the dropping rate").tested_by(BLUE),
    Key::prop("connection_throttle_decrease_ratio", Float, "0", "3.6",
        "fill level over which the dropping rate falls").tested_by(BLUE),
    Key::prop("connection_throttle_weight_enabled", Bool, "false", "3.6",
        "connections cost by kind of session").tested_by(WEIGHTS),
    Key::prop("connection_throttle_global_session_weight", Int, "3", "3.6",
        "cost of a new global session").tested_by(WEIGHTS),
    Key::prop("connection_throttle_local_session_weight", Int, "1", "3.6",
        "cost of a local session").tested_by(WEIGHTS),
    Key::prop("connection_throttle_renew_session_weight", Int, "2", "3.6",
        "cost of a session that is resumed").tested_by(WEIGHTS),
    Key::bare("jute.maxbuffer", Int, "1048575", "3.0",
        "longest frame in bytes that a client may send").tested_by("frames_over_the_limit_close_the_connection"),
    Key::prop("jute.maxbuffer.extrasize", Int, "1048575", "3.5.7",
        "how much longer than jute.maxbuffer a record may be; not set: as much again")
        .tested_by("no_record_is_longer_than_java_reads"),
    Key::prop("intBufferStartingSizeBytes", Int, "1024", "3.6",
        "first size of the buffer for answers").with_note("buffers grow as needed"),
];
