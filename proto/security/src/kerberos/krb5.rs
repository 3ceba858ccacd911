//! The calls of libkrb5 for which GSS-API has no form: a keytab with the keys of one principal, a request for a first
//! ticket that the library does not repeat by itself, and the removal of a ticket.
#![allow(unsafe_code, reason = "calls a C library")]

use std::ffi::{CStr, CString, c_uint};
use std::ptr::{null, null_mut};
use std::sync::atomic::{AtomicUsize, Ordering};

use super::gss::{Api, ERROR_BASE, Handle, api};
use super::{KerberosError, Principal};

/// `krb5_keytab_entry`, with its `krb5_keyblock`.
#[repr(C)]
#[derive(Clone, Copy)]
pub(super) struct Entry {
    magic: i32,
    principal: Handle,
    timestamp: i32,
    version: c_uint,
    key: KeyBlock,
}

#[repr(C)]
#[derive(Clone, Copy)]
struct KeyBlock {
    magic: i32,
    kind: i32,
    length: c_uint,
    contents: *mut u8,
}

/// `krb5_creds`, which has 120 bytes on 64-bit machines.
#[repr(C)]
pub(super) struct Creds {
    magic: i32,
    client: Handle,
    server: Handle,
    /// Only the library reads these fields.
    rest: [u64; 29],
}

impl Default for Creds {
    fn default() -> Self {
        Self { magic: 0, client: null_mut(), server: null_mut(), rest: [0; 29] }
    }
}

/// A `krb5_context`. It outlives the handles that were made with it.
struct Library {
    api: &'static Api,
    context: Handle,
}

impl Library {
    fn new() -> Result<Self, KerberosError> {
        let mut library = Self { api: api()?, context: null_mut() };
        // SAFETY: the pointer is to a live value.
        let status = unsafe { (library.api.krb5_init_context)(&mut library.context) };
        library.check(status).map(|()| library)
    }

    fn check(&self, status: i32) -> Result<(), KerberosError> {
        if status == 0 {
            return Ok(());
        }

        // SAFETY: the context is live or null, which both calls allow. The message is never null, and is freed once.
        let text = unsafe {
            let message = (self.api.krb5_get_error_message)(self.context, status);
            let text = CStr::from_ptr(message).to_string_lossy().replace(char::is_control, " ");
            (self.api.krb5_free_error_message)(self.context, message);
            text
        };
        Err(KerberosError::Library { code: status.wrapping_sub(ERROR_BASE), text })
    }

    /// Returns the text of a principal, or an empty one after a failure.
    ///
    /// # Safety
    ///
    /// The principal is live.
    unsafe fn format_principal(&self, principal: Handle) -> String {
        let mut text = null_mut();
        // SAFETY: the text is read only after the call has succeeded, and is freed once.
        unsafe {
            if (self.api.krb5_unparse_name)(self.context, principal, &mut text) != 0 {
                return String::new();
            }
            let name = CStr::from_ptr(text).to_string_lossy().into_owned();
            (self.api.krb5_free_unparsed_name)(self.context, text);
            name
        }
    }

    /// Calls `visit` with each entry of a keytab and its principal. A damaged entry ends the keytab.
    fn read_keytab(
        &self,
        path: &str,
        mut visit: impl FnMut(&Entry, &str),
    ) -> Result<(), KerberosError> {
        let Self { api, context } = *self;
        let name = c_string(&format!("FILE:{path}"))?;
        let mut keytab = null_mut();
        let mut cursor = null_mut();

        // SAFETY: each result is used only after its call has succeeded, and is released once. Zeros are a valid entry.
        unsafe {
            self.check((api.krb5_kt_resolve)(context, name.as_ptr(), &mut keytab))?;
            let opened = self.check((api.krb5_kt_start_seq_get)(context, keytab, &mut cursor));
            if opened.is_ok() {
                let mut entry: Entry = std::mem::zeroed();
                while (api.krb5_kt_next_entry)(context, keytab, &mut entry, &mut cursor) == 0 {
                    visit(&entry, &self.format_principal(entry.principal));
                    (api.krb5_free_keytab_entry_contents)(context, &mut entry);
                }
                (api.krb5_kt_end_seq_get)(context, keytab, &mut cursor);
            }
            (api.krb5_kt_close)(context, keytab);
            opened
        }
    }
}

impl Drop for Library {
    fn drop(&mut self) {
        if !self.context.is_null() {
            // SAFETY: the library has made the context.
            unsafe { (self.api.krb5_free_context)(self.context) };
        }
    }
}

fn c_string(text: &str) -> Result<CString, KerberosError> {
    CString::new(text).map_err(|_| KerberosError::NullInPath)
}

/// A name for a keytab or a ticket cache in memory, which no other one has.
fn new_memory_name() -> String {
    static NEXT: AtomicUsize = AtomicUsize::new(0);
    format!("MEMORY:{}", NEXT.fetch_add(1, Ordering::AcqRel))
}

/// Whether two principals differ at most in the capitals of their hosts.
fn is_same_service(own: &str, other: &str) -> bool {
    let Some((own, other)) = Principal::parse(own).zip(Principal::parse(other)) else {
        return false;
    };
    let hosts = own.host.zip(other.host);
    let has_same_host = hosts.is_some_and(|(own, other)| own.eq_ignore_ascii_case(other));
    has_same_host && own.name == other.name && own.realm == other.realm
}

/// A keytab in memory with all keys of one principal, and with no others.
pub(super) struct OwnKeys {
    name: String,
    principal: Handle,
    keytab: Handle,
    library: Library,
}

impl OwnKeys {
    /// Copies the keys from a file. If it has none under the exact name, the capitals of the host do not count.
    pub(super) fn read(path: &str, principal: &str) -> Result<Self, KerberosError> {
        let library = Library::new()?;
        let Library { api, context } = library;
        let mut keys =
            Self { name: new_memory_name(), principal: null_mut(), keytab: null_mut(), library };
        let (principal, name) = (c_string(principal)?, c_string(&keys.name)?);

        // SAFETY: all pointers are to live values, and the principal is live after its call has succeeded.
        let own = unsafe {
            let parsed = (api.krb5_parse_name)(context, principal.as_ptr(), &mut keys.principal);
            keys.library.check(parsed)?;
            keys.library.check((api.krb5_kt_resolve)(context, name.as_ptr(), &mut keys.keytab))?;
            keys.library.format_principal(keys.principal)
        };

        let has_keys = keys.copy_from(path, |other| !other.is_empty() && other == own)?
            || keys.copy_from(path, |other| is_same_service(&own, other))?;
        if has_keys { Ok(keys) } else { Err(KerberosError::NotInKeytab) }
    }

    /// Returns whether a key was copied.
    fn copy_from(&self, path: &str, is_own: impl Fn(&str) -> bool) -> Result<bool, KerberosError> {
        let Library { api, context } = self.library;
        let mut has_copied = false;
        self.library.read_keytab(path, |entry, principal| {
            if is_own(principal) {
                let mut entry = Entry { principal: self.principal, ..*entry };
                // SAFETY: the keytab and all parts of the entry are live, and the library copies them.
                let status = unsafe { (api.krb5_kt_add_entry)(context, self.keytab, &mut entry) };
                has_copied |= status == 0;
            }
        })?;
        Ok(has_copied)
    }

    /// The name for GSS-API. A credential that was acquired with it keeps the keys alive.
    pub(super) fn name(&self) -> &str {
        &self.name
    }

    /// Gets a ticket-granting ticket from a KDC, into a new cache.
    pub(super) fn request_ticket(&self) -> Result<MemoryCache, KerberosError> {
        let cache = MemoryCache::new()?;
        let Library { api, context } = self.library;
        let mut options = null_mut();
        let mut creds = Creds::default();

        // SAFETY: all handles are live, and the null pointer is optional. Each result is freed once, after its success.
        unsafe {
            self.library.check((api.krb5_get_init_creds_opt_alloc)(context, &mut options))?;
            let mut status =
                (api.krb5_get_init_creds_opt_set_out_ccache)(context, options, cache.handle);
            if status == 0 {
                status = (api.krb5_get_init_creds_keytab)(
                    context,
                    &mut creds,
                    self.principal,
                    self.keytab,
                    0,
                    null(),
                    options,
                );
            }
            let requested = self.library.check(status);

            if requested.is_ok() {
                (api.krb5_free_cred_contents)(context, &mut creds);
            }
            (api.krb5_get_init_creds_opt_free)(context, options);
            requested.map(|()| cache)
        }
    }
}

impl Drop for OwnKeys {
    fn drop(&mut self) {
        let Library { api, context } = self.library;
        // SAFETY: the library has made each handle that is not null. It frees a null principal without an effect.
        unsafe {
            (api.krb5_free_principal)(context, self.principal);
            if !self.keytab.is_null() {
                (api.krb5_kt_close)(context, self.keytab);
            }
        }
    }
}

/// Removes a server's ticket from the cache with this name, or else from the client's cache, or else from the default one.
pub(super) fn remove_ticket(
    name: Option<&str>,
    client: Option<&str>,
    server: &str,
) -> Result<(), KerberosError> {
    let library = Library::new()?;
    let Library { api, context } = library;
    let name = name.map(c_string).transpose()?;
    let client = client.map(c_string).transpose()?;
    let server = c_string(server)?;
    let (mut cache, mut owner, mut wanted) = (null_mut(), null_mut(), Creds::default());

    // SAFETY: all pointers are to live values, and each result is used only after its call has succeeded.
    let mut remove = || unsafe {
        let opened = match (&name, &client) {
            (Some(name), _) => (api.krb5_cc_resolve)(context, name.as_ptr(), &mut cache),
            (None, Some(client)) => {
                library.check((api.krb5_parse_name)(context, client.as_ptr(), &mut owner))?;
                (api.krb5_cc_cache_match)(context, owner, &mut cache)
            }
            (None, None) => (api.krb5_cc_default)(context, &mut cache),
        };
        library.check(opened)?;

        library.check((api.krb5_cc_get_principal)(context, cache, &mut wanted.client))?;
        library.check((api.krb5_parse_name)(context, server.as_ptr(), &mut wanted.server))?;
        library.check((api.krb5_cc_remove_cred)(context, cache, 0, &mut wanted))
    };
    let removed = remove();

    // SAFETY: the library has made each handle that is not null. It frees a null principal without an effect.
    unsafe {
        for principal in [owner, wanted.client, wanted.server] {
            (api.krb5_free_principal)(context, principal);
        }
        if !cache.is_null() {
            (api.krb5_cc_close)(context, cache);
        }
    }
    removed
}

/// A ticket cache in memory, which ends with this value.
pub(super) struct MemoryCache {
    name: String,
    handle: Handle,
    library: Library,
}

// SAFETY: the library's handles belong to no thread.
unsafe impl Send for MemoryCache {}
// SAFETY: a shared reference gives access only to the name.
unsafe impl Sync for MemoryCache {}

impl MemoryCache {
    fn new() -> Result<Self, KerberosError> {
        let library = Library::new()?;
        let name = new_memory_name();
        let text = c_string(&name)?;
        let mut handle = null_mut();

        // SAFETY: all pointers are to live values.
        let status =
            unsafe { (library.api.krb5_cc_resolve)(library.context, text.as_ptr(), &mut handle) };
        library.check(status)?;
        Ok(Self { name, handle, library })
    }

    /// The name for GSS-API.
    pub(super) fn name(&self) -> &str {
        &self.name
    }
}

impl Drop for MemoryCache {
    fn drop(&mut self) {
        // SAFETY: the library has made the handle.
        unsafe { (self.library.api.krb5_cc_destroy)(self.library.context, self.handle) };
    }
}
