//! The command line tools and the status pages, against running servers.

mod apaches_group_tools;
mod backup;
mod check_json;
mod client_events;
mod client_keys;
mod concurrent_changes;
mod default_trust;
mod doctor;
mod kafka_tools;
mod kafka_tools_args;
mod kafka_tools_current;
mod kafka_tools_dark;
mod kafka_tools_lines;
mod kafka_tools_load;
mod kafka_tools_moves;
mod kafka_tools_reset;
mod later_days;
mod long_runs;
mod new_groups;
mod partitioners;
mod placement;
mod status_page;
mod unknown_topics;
mod why;
mod zkcli;
mod zkcli_terminal;
