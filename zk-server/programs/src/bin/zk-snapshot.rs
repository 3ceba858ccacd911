//! Program of `zkSnapShotToolkit.sh`: a short name for `zk-server`, which has its code.

#[path = "launcher/mod.rs"]
mod launcher;

fn main() -> std::process::ExitCode {
    launcher::run()
}
