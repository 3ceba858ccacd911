//! Loaded into a server (LD_PRELOAD): while the file of SLOW_SYNC exists, each sync takes 20 ms longer, and appends the name of
//! its thread to that file. SLOW_SYNC_MS sets another time. No other call costs more.

use std::ffi::{CStr, c_char, c_int, c_void};
use std::fs::{self, File};
use std::io::Write;
use std::time::Duration;

unsafe extern "C" {
    fn dlsym(handle: *mut c_void, name: *const c_char) -> *mut c_void;
}

fn sync_slowly(function: &CStr, fd: c_int) -> c_int {
    let path = std::env::var_os("SLOW_SYNC").unwrap_or_default();
    if let Ok(mut file) = File::options().append(true).open(path) {
        let _ = file.write_all(&fs::read("/proc/thread-self/comm").unwrap_or_default());
        let millis = std::env::var("SLOW_SYNC_MS").ok().and_then(|text| text.parse().ok());
        std::thread::sleep(Duration::from_millis(millis.unwrap_or(20)));
    }

    let rtld_next = -1isize as *mut c_void;
    let real: extern "C" fn(c_int) -> c_int =
        unsafe { std::mem::transmute(dlsym(rtld_next, function.as_ptr())) };
    real(fd)
}

#[unsafe(no_mangle)]
pub extern "C" fn fdatasync(fd: c_int) -> c_int {
    sync_slowly(c"fdatasync", fd)
}

#[unsafe(no_mangle)]
pub extern "C" fn fsync(fd: c_int) -> c_int {
    sync_slowly(c"fsync", fd)
}
