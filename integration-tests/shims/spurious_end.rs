//! Loaded into a broker (LD_PRELOAD). Each `preadv2` returns 0, as it may under Linux 5.9 and 5.10 for bytes that are not
//! in memory. The broker makes that call without the C library, so a seccomp filter answers it. A test compiles it.

use std::ffi::{c_int, c_ulong};

#[cfg(target_arch = "x86_64")]
const PREADV2: u32 = 327;
#[cfg(target_arch = "aarch64")]
const PREADV2: u32 = 286;
#[cfg(target_arch = "arm")]
const PREADV2: u32 = 392;

const PR_SET_SECCOMP: c_int = 22;
const PR_SET_NO_NEW_PRIVS: c_int = 38;
const SECCOMP_MODE_FILTER: c_ulong = 2;

/// `struct sock_filter`: operation, jumps if true and if false, operand.
#[repr(C)]
struct Instruction(u16, u8, u8, u32);

/// `struct sock_fprog`
#[repr(C)]
struct Program(u16, *const Instruction);

unsafe extern "C" {
    fn prctl(option: c_int, ...) -> c_int;
}

extern "C" fn install_filter() {
    let filter = [
        Instruction(0x20, 0, 0, 0),           // load the call's number
        Instruction(0x15, 0, 1, PREADV2),     // compare it
        Instruction(0x06, 0, 0, 0x0005_0000), // return errno 0
        Instruction(0x06, 0, 0, 0x7fff_0000), // allow
    ];
    let program = Program(4, filter.as_ptr());
    let (on, unused): (c_ulong, c_ulong) = (1, 0);
    unsafe {
        assert_eq!(prctl(PR_SET_NO_NEW_PRIVS, on, unused, unused, unused), 0);
        assert_eq!(prctl(PR_SET_SECCOMP, SECCOMP_MODE_FILTER, &raw const program), 0);
    }
}

#[used]
#[unsafe(link_section = ".init_array")]
static INSTALL: extern "C" fn() = install_filter;
