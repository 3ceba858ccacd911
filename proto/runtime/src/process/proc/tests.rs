//! Tests of the reader of `/proc`, with this machine's files and with those of other systems.

use std::net::TcpListener;

use super::*;

/// The fields of `stat` behind the name, on 32-bit ARM. The process has started after 1,234 ticks.
const STAT_FIELDS: &str = "S 1 7 7 0 -1 4194560 90 0 0 0 30 20 0 0 20 0 3 0 1234 8192 2 4294967295 65536 70000 \
    3204447000 0 0 0 0 4096 0 0 0 0 17 1 0 0 0 0 0\n";

/// Calls `check` with a process that has only this file.
fn with_file<T>(name: &str, content: &[u8], check: impl FnOnce(&ProcessDir) -> T) -> T {
    let root = tempfile::tempdir().unwrap();
    let process = ProcessDir::below(root.path(), 7);
    fs::create_dir_all(process.join("net")).unwrap();
    fs::write(process.join(name), content).unwrap();
    check(&process)
}

#[test]
fn files_of_this_machine_are_understood() {
    let own = ProcessDir::own();
    assert!(own.status().unwrap().vmrss.unwrap() > 0);
    assert!(own.stat().unwrap().vsize > 0);
    assert!(own.open_file_limit().unwrap() >= own.count_open_files().unwrap() as u64);
    assert!(own.mounts().unwrap().iter().any(|mount| mount.mount_point == Path::new(ROOT)));
    assert!(list_pids().unwrap().any(|pid| pid == std::process::id()));
    assert!(MachineMemory::read().unwrap().total_bytes > 0);
    assert!(boot_time().unwrap() > Duration::ZERO && uptime().unwrap() > Duration::ZERO);

    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = listener.local_addr().unwrap();
    assert!(own.tcp_sockets().any(|socket| socket.local_address == address));
}

#[test]
fn name_of_a_process_may_have_any_bytes() {
    for name in [&b"a b"[..], b"a) R 9 (b", b"(", b")", b"", b"a:\xff\xfe"] {
        let line = [b"7 (", name, b") ", STAT_FIELDS.as_bytes()].concat();
        let stat = with_file("stat", &line, ProcessDir::stat).unwrap();
        assert_eq!(stat.comm, String::from_utf8_lossy(name));
        assert_eq!((stat.state, stat.ppid, stat.starttime), ('S', 1, 1234));
    }

    let own = fs::read("/proc/self/status").unwrap();
    let renamed = [b"Name:\t\xff\xfe", &own[own.iter().position(|byte| *byte == b'\n').unwrap()..]];
    let status = with_file("status", &renamed.concat(), ProcessDir::status).unwrap();
    assert_eq!(status.ruid, nix::unistd::getuid().as_raw());
}

#[test]
fn incomplete_stat_is_an_error() {
    for line in ["", "7", "7 (a", "7 (a)", "7 (a) ", "7 (a) S 1", "(a) S 1"] {
        assert!(with_file("stat", line.as_bytes(), ProcessDir::stat).is_err(), "{line}");
    }
}

#[test]
fn status_of_a_sandbox_needs_no_signals_but_a_user() {
    let read = |text: &str| with_file("status", text.as_bytes(), ProcessDir::status);
    let without_user =
        "Name:\ta\nState:\tS (sleeping)\nPid:\t7\nPPid:\t1\nThreads:\t3\nVmRSS:\t8 kB\n";
    let status = read(&format!("{without_user}Uid:\t5\t5\t5\t5\nGid:\t6\t6\t6\t6\n")).unwrap();
    assert_eq!((status.ruid, status.threads, status.sigign), (5, 3, 0));
    assert_eq!((status.vmrss, status.rssanon, status.nspid), (Some(8), None, None));

    assert_eq!(read(without_user).unwrap_err().kind(), io::ErrorKind::InvalidData);
    assert_eq!(read("").unwrap_err().kind(), io::ErrorKind::NotFound);
}

#[test]
fn ended_process_has_errors_and_no_empty_lists() {
    let root = tempfile::tempdir().unwrap();
    let ended = ProcessDir::below(root.path(), 7);
    assert_eq!(ended.status().unwrap_err().kind(), io::ErrorKind::NotFound);
    assert!(ended.command_line().is_err() && ended.environment().is_err());
    assert!(ended.cgroups().is_err() && ended.mounts().is_err() && ended.open_files().is_err());
}

#[test]
fn memory_needs_only_its_total() {
    let memory =
        MachineMemory::parse("MemTotal:  2 kB\nSwapCache: 0 kB\nOdd:12345678 kB\n").unwrap();
    assert_eq!(memory, MachineMemory { total_bytes: 2048, available_bytes: None });
    assert!(MachineMemory::parse("MemFree: 1 kB\n").is_err());
}

#[test]
fn odd_line_costs_a_table_only_that_line() {
    let socket = |port: &str, state: &str| {
        format!(
            "0: 00000000:{port} 00000000:0000 {state} 00000000:00000000 00:00000000 00000000 0 0 5\n"
        )
    };
    let table = format!("sl local_address\n{}{}", socket("0001", "7F"), socket("0002", "0A"));
    let sockets =
        with_file("net/tcp", table.as_bytes(), |process| Vec::from_iter(process.tcp_sockets()));
    assert_eq!(Vec::from_iter(sockets.iter().map(|socket| socket.local_address.port())), [2]);

    let table =
        b"Num RefCount\n0: 2 0 0 0002 01 5 @\xff\nrest of a name\n0: 2 0 0 0002 01 6 @page\n";
    let names = with_file("net/unix", table, |process| Vec::from_iter(process.unix_socket_names()));
    assert_eq!(names, [Path::new("@\u{fffd}"), Path::new("@page")]);

    let table = b"odd\n1 0 8:1 /\xff /a rw new:1 - ext4  rw\n2 0 0:1 / /b rw - tmpfs none rw\n";
    let mounts = with_file("mountinfo", table, ProcessDir::mounts).unwrap();
    assert_eq!(Vec::from_iter(mounts.iter().map(|mount| &*mount.fs_type)), ["ext4", "tmpfs"]);

    let groups = with_file("cgroup", b"odd\n0::/a:b\xff\n", ProcessDir::cgroups).unwrap();
    assert_eq!(Vec::from_iter(groups.iter().map(|group| &*group.pathname)), ["/a:b\u{fffd}"]);
}
