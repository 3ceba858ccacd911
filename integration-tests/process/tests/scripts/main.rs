//! Installations, packages, images and tutorials, through the scripts that operators run.

mod bare_machine;
mod cargo_install;
mod containers;
mod daemons;
mod deletions;
mod deploy;
mod healthy;
mod packages;
mod permissions;
mod quickstart_cluster;
mod released;
mod toolchains;
mod tutorials;
mod tutorials_streaming;
mod wheel;
mod zk_scripts;
mod zk_scripts_apache;
