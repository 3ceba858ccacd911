//! Freed memory goes back to the system. The C library (glibc) keeps what a large request has needed: after a few of 100 MB
//! a server would take 200 MB for good. glibc reads its settings from the environment at start, so a program that was
//! started without them executes itself again with them, as the same process.

use std::os::unix::process::CommandExt;
use std::process::Command;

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
