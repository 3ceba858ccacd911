//! Loaded into a server (LD_PRELOAD): counts its allocations in the first 8 bytes of the file ALLOCATIONS. A test compiles it.

use std::ffi::{c_int, c_long, c_void};
use std::os::fd::AsRawFd;
use std::sync::atomic::{AtomicPtr, AtomicU64, Ordering};

const PROT_READ_WRITE: c_int = 3;
const MAP_SHARED: c_int = 1;

unsafe extern "C" {
    fn __libc_malloc(size: usize) -> *mut c_void;
    fn __libc_calloc(count: usize, size: usize) -> *mut c_void;
    fn __libc_realloc(old: *mut c_void, size: usize) -> *mut c_void;
    fn __libc_memalign(align: usize, size: usize) -> *mut c_void;
    fn mmap(at: usize, len: usize, prot: c_int, flags: c_int, fd: c_int, offset: c_long) -> *mut AtomicU64;
}

static COUNTER: AtomicPtr<AtomicU64> = AtomicPtr::new(std::ptr::null_mut());

fn count() {
    if let Some(counter) = unsafe { COUNTER.load(Ordering::Acquire).as_ref() } {
        counter.fetch_add(1, Ordering::AcqRel);
    }
}

#[unsafe(no_mangle)]
pub extern "C" fn malloc(size: usize) -> *mut c_void {
    count();
    unsafe { __libc_malloc(size) }
}

#[unsafe(no_mangle)]
pub extern "C" fn calloc(number: usize, size: usize) -> *mut c_void {
    count();
    unsafe { __libc_calloc(number, size) }
}

#[unsafe(no_mangle)]
pub extern "C" fn realloc(old: *mut c_void, size: usize) -> *mut c_void {
    count();
    unsafe { __libc_realloc(old, size) }
}

#[unsafe(no_mangle)]
pub extern "C" fn posix_memalign(out: &mut *mut c_void, align: usize, size: usize) -> c_int {
    const ENOMEM: c_int = 12;
    count();
    *out = unsafe { __libc_memalign(align, size) };
    if out.is_null() { ENOMEM } else { 0 }
}

extern "C" fn map_counter() {
    let path = std::env::var_os("ALLOCATIONS").expect("the variable ALLOCATIONS");
    let file = std::fs::OpenOptions::new().read(true).write(true).open(path).expect("a file for the counter");
    let counter = unsafe { mmap(0, 8, PROT_READ_WRITE, MAP_SHARED, file.as_raw_fd(), 0) };
    assert_ne!(counter as isize, -1);
    COUNTER.store(counter, Ordering::Release);
}

#[used]
#[unsafe(link_section = ".init_array")]
static MAP: extern "C" fn() = map_counter;
