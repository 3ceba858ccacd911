//! Freed memory goes back to the system. The C library (glibc) keeps what a large request has needed: after a few of 100 MB
//! a server would take 200 MB for good. glibc reads its settings from the environment at start, so a program that was
//! started without them executes itself again with them, as the same process.

use std::cell::Cell;
use std::os::unix::process::CommandExt;
use std::process::Command;
use std::sync::atomic::{AtomicUsize, Ordering};

/// Allocations above the first threshold go back to the system when they are freed. Smaller ones are reused, because fresh
/// memory costs a page fault every 4 KB. The second threshold limits how much of that is kept.
const SETTINGS: [(&str, &str); 2] =
    [("MALLOC_MMAP_THRESHOLD_", "4194304"), ("MALLOC_TRIM_THRESHOLD_", "8388608")];

/// Returns free pages inside the heap to the system, after many small allocations were freed together. Takes milliseconds.
#[allow(unsafe_code, reason = "nix does not have malloc_trim")]
pub fn release_free_pages() {
    // SAFETY: the call takes no pointers, and locks the heap itself.
    #[cfg(target_env = "gnu")]
    unsafe {
        nix::libc::malloc_trim(0)
    };
}

/// Number of calls of [`request_heap_trims`].
static TRIM_REQUESTS: AtomicUsize = AtomicUsize::new(0);

/// Asks each thread to return the free end of its heap. [`release_free_pages`] does that only for the main thread.
pub fn request_heap_trims() {
    TRIM_REQUESTS.fetch_add(1, Ordering::AcqRel);
}

/// Carries out [`request_heap_trims`] for this thread. Without a request it only reads a number.
pub fn trim_heap_if_requested() {
    thread_local!(static SERVED: Cell<usize> = const { Cell::new(0) });
    let requests = TRIM_REQUESTS.load(Ordering::Acquire);
    if SERVED.replace(requests) != requests {
        trim_heap();
    }
}

/// glibc compares the end of a heap with its threshold whenever a block of 64 KB or more is freed.
#[allow(unsafe_code, reason = "nix does not have mallopt")]
fn trim_heap() {
    #[cfg(target_env = "gnu")]
    if let Some(threshold) = std::env::var(SETTINGS[1].0).ok().and_then(|text| text.parse().ok()) {
        // SAFETY: the call takes no pointers, and each threshold is valid at any time.
        let set = |bytes| unsafe { nix::libc::mallopt(nix::libc::M_TRIM_THRESHOLD, bytes) };
        set(0);
        drop(std::hint::black_box(Vec::<u8>::with_capacity(96 << 10)));
        set(threshold);
    }
}

/// To be called before anything else is begun. Settings of the operator's own stay in force.
pub fn configure_trimming() {
    let is_set = |name: &str| std::env::var_os(name).is_some();
    if !cfg!(target_env = "gnu")
        || is_set("GLIBC_TUNABLES")
        || SETTINGS.iter().any(|(name, _)| is_set(name))
    {
        return;
    }

    let mut arguments = std::env::args_os();
    let (Some(name), Ok(program)) = (arguments.next(), std::env::current_exe()) else {
        return;
    };

    let mut anew = Command::new(program);
    // comes back only where that fails, and then this one continues
    let _ = anew.arg0(name).args(arguments).envs(SETTINGS).exec();
}
