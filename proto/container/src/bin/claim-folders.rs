//! The only program of the container images that runs as root. It is small, because it has the set-user-ID bit there.

fn main() -> std::process::ExitCode {
    proto_container::claim::main()
}
