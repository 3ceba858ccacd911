//! Loaded into a server (LD_PRELOAD), it answers for the names that end in `.test`. The folder `TEST_NAMES` has a file for each
//! name, with the milliseconds that the answer takes and then the address. Without an address the lookup fails.

use std::ffi::{CStr, CString, c_char, c_int, c_void};
use std::time::Duration;

const RTLD_NEXT: *mut c_void = -1isize as *mut c_void;
const EAI_AGAIN: c_int = -3;

type LookUp = unsafe extern "C" fn(*const c_char, *const c_char, *const c_void, *mut c_void) -> c_int;

unsafe extern "C" {
    fn dlsym(handle: *mut c_void, name: *const c_char) -> *mut c_void;
}

fn find_address(name: &str) -> Option<CString> {
    let folder = std::env::var("TEST_NAMES").ok()?;
    let text = std::fs::read_to_string(format!("{folder}/{name}")).ok()?;
    let mut words = text.split_whitespace();
    std::thread::sleep(Duration::from_millis(words.next()?.parse().ok()?));
    CString::new(words.next()?).ok()
}

#[unsafe(no_mangle)]
unsafe extern "C" fn getaddrinfo(
    host: *const c_char,
    service: *const c_char,
    hints: *const c_void,
    found: *mut c_void,
) -> c_int {
    unsafe {
        let real: LookUp = std::mem::transmute(dlsym(RTLD_NEXT, c"getaddrinfo".as_ptr()));
        let name = if host.is_null() { "".into() } else { CStr::from_ptr(host).to_string_lossy() };
        if !name.ends_with(".test") {
            return real(host, service, hints, found);
        }
        match find_address(&name) {
            Some(address) => real(address.as_ptr(), service, hints, found),
            None => EAI_AGAIN,
        }
    }
}
