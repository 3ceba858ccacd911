//! MIT's GSS-API library (RFC 2744, and its extension for credential stores), loaded at the first use.
//!
//! Each handle has one owner, which releases it. Every function here can read files. The first
//! [`Context::initiate`] can wait for a KDC.
#![allow(unsafe_code, reason = "calls a C library")]
#![allow(clippy::unused_unit, reason = "each line of the table of functions has a result")]

use std::ffi::{CStr, CString, c_char, c_int, c_void};
use std::ptr::{null, null_mut};
use std::sync::OnceLock;
use std::time::Duration;

use libloading::Library;

use super::KerberosError;
use super::krb5::{Creds, Entry};
use crate::SharedError;

pub(super) const LIBRARY: &str = "libgssapi_krb5.so.2";

/// Bits of a major status that mean failure.
const ERROR_BITS: u32 = 0xffff_0000;
const CONTINUE_NEEDED: u32 = 1;
/// Mutual authentication, sequence numbers and integrity, as RFC 4752 asks.
const CLIENT_FLAGS: u32 = 2 | 8 | 32;
/// Number of Kerberos' error 0.
pub(super) const ERROR_BASE: i32 = -1_765_328_384;

pub(super) type Handle = *mut c_void;
type Status = *mut u32;

/// `gss_buffer_desc`
#[repr(C)]
pub(super) struct Buffer {
    length: usize,
    value: *const u8,
}

/// `gss_OID_desc`
#[repr(C)]
pub(super) struct Oid {
    length: u32,
    elements: *const u8,
}

/// `gss_OID_set_desc`
#[repr(C)]
pub(super) struct OidSet {
    count: usize,
    elements: *const Oid,
}

/// `gss_key_value_set_desc`; an element is a key and a value.
#[repr(C)]
pub(super) struct Store {
    count: u32,
    elements: *const [*const c_char; 2],
}

const fn oid(bytes: &'static [u8]) -> Oid {
    Oid { length: bytes.len() as u32, elements: bytes.as_ptr() }
}

/// 1.2.840.113554.1.2.2
const KERBEROS: &Oid = &oid(b"\x2a\x86\x48\x86\xf7\x12\x01\x02\x02");
/// 1.2.840.113554.1.2.2.1
const PRINCIPAL_NAME: &Oid = &oid(b"\x2a\x86\x48\x86\xf7\x12\x01\x02\x02\x01");

macro_rules! functions {
    ($($name:ident($($argument:ty),*) -> $result:ty;)*) => {
        pub(super) struct Api {
            $(pub(super) $name: unsafe extern "C" fn($($argument),*) -> $result,)*
            _library: Library,
        }

        impl Api {
            fn load() -> Result<Self, libloading::Error> {
                // SAFETY: the library's initializers have no preconditions. The types are those of gssapi.h,
                // gssapi_ext.h and krb5.h. The pointers stay valid because `Api` keeps the library.
                unsafe {
                    let library = Library::new(LIBRARY)?;
                    $(let $name = *library.get::<unsafe extern "C" fn($($argument),*) -> $result>(
                        concat!(stringify!($name), "\0").as_bytes(),
                    )?;)*
                    Ok(Self { $($name,)* _library: library })
                }
            }
        }
    };
}

// The functions of libkrb5 are found through the library, which depends on it.
functions! {
    gss_import_name(Status, *const Buffer, *const Oid, *mut Handle) -> u32;
    gss_display_name(Status, Handle, *mut Buffer, *mut *const Oid) -> u32;
    gss_release_name(Status, *mut Handle) -> u32;
    gss_acquire_cred_from(
        Status, Handle, u32, *const OidSet, c_int, *const Store, *mut Handle, *mut *const OidSet, *mut u32
    ) -> u32;
    gss_inquire_cred(Status, Handle, *mut Handle, *mut u32, *mut c_int, *mut *const OidSet) -> u32;
    gss_release_cred(Status, *mut Handle) -> u32;
    gss_init_sec_context(
        Status, Handle, *mut Handle, Handle, *const Oid, u32, u32, Handle, *const Buffer, *mut *const Oid,
        *mut Buffer, *mut u32, *mut u32
    ) -> u32;
    gss_accept_sec_context(
        Status, *mut Handle, Handle, *const Buffer, Handle, *mut Handle, *mut *const Oid, *mut Buffer, *mut u32,
        *mut u32, *mut Handle
    ) -> u32;
    gss_delete_sec_context(Status, *mut Handle, *mut Buffer) -> u32;
    gss_wrap(Status, Handle, c_int, u32, *const Buffer, *mut c_int, *mut Buffer) -> u32;
    gss_unwrap(Status, Handle, *const Buffer, *mut Buffer, *mut c_int, *mut u32) -> u32;
    gss_display_status(Status, u32, c_int, *const Oid, *mut u32, *mut Buffer) -> u32;
    gss_release_buffer(Status, *mut Buffer) -> u32;
    krb5_init_context(*mut Handle) -> i32;
    krb5_free_context(Handle) -> ();
    krb5_get_default_realm(Handle, *mut *mut c_char) -> i32;
    krb5_free_default_realm(Handle, *mut c_char) -> ();
    krb5_get_host_realm(Handle, *const c_char, *mut *mut *mut c_char) -> i32;
    krb5_free_host_realm(Handle, *const *mut c_char) -> i32;
    krb5_get_error_message(Handle, i32) -> *const c_char;
    krb5_free_error_message(Handle, *const c_char) -> ();
    krb5_parse_name(Handle, *const c_char, *mut Handle) -> i32;
    krb5_free_principal(Handle, Handle) -> ();
    krb5_unparse_name(Handle, Handle, *mut *mut c_char) -> i32;
    krb5_free_unparsed_name(Handle, *mut c_char) -> ();
    krb5_kt_resolve(Handle, *const c_char, *mut Handle) -> i32;
    krb5_kt_close(Handle, Handle) -> i32;
    krb5_kt_start_seq_get(Handle, Handle, *mut Handle) -> i32;
    krb5_kt_next_entry(Handle, Handle, *mut Entry, *mut Handle) -> i32;
    krb5_kt_end_seq_get(Handle, Handle, *mut Handle) -> i32;
    krb5_kt_add_entry(Handle, Handle, *mut Entry) -> i32;
    krb5_free_keytab_entry_contents(Handle, *mut Entry) -> i32;
    krb5_cc_resolve(Handle, *const c_char, *mut Handle) -> i32;
    krb5_cc_default(Handle, *mut Handle) -> i32;
    krb5_cc_cache_match(Handle, Handle, *mut Handle) -> i32;
    krb5_cc_get_principal(Handle, Handle, *mut Handle) -> i32;
    krb5_cc_remove_cred(Handle, Handle, i32, *mut Creds) -> i32;
    krb5_cc_close(Handle, Handle) -> i32;
    krb5_cc_destroy(Handle, Handle) -> i32;
    krb5_get_init_creds_opt_alloc(Handle, *mut Handle) -> i32;
    krb5_get_init_creds_opt_set_out_ccache(Handle, Handle, Handle) -> i32;
    krb5_get_init_creds_opt_free(Handle, Handle) -> ();
    krb5_get_init_creds_keytab(Handle, *mut Creds, Handle, Handle, i32, *const c_char, Handle) -> i32;
    krb5_free_cred_contents(Handle, *mut Creds) -> ();
}

static API: OnceLock<Result<Api, KerberosError>> = OnceLock::new();

/// Makes all later calls fail with this reason.
pub(super) fn disable(why: KerberosError) {
    let _ = API.set(Err(why));
}

/// Loads the library.
pub(super) fn load() -> Result<(), KerberosError> {
    api().map(drop)
}

pub(super) fn api() -> Result<&'static Api, KerberosError> {
    let load = || Api::load().map_err(|error| KerberosError::NoLibrary(loader_reason(&error)));
    API.get_or_init(load).as_ref().map_err(KerberosError::clone)
}

/// The text of `dlerror`. The error itself names only the call that has failed.
fn loader_reason(error: &libloading::Error) -> SharedError {
    let reason = std::error::Error::source(error).unwrap_or(error);
    SharedError::new(reason.to_string())
}

impl Buffer {
    fn from_slice(bytes: &[u8]) -> Self {
        Self { length: bytes.len(), value: bytes.as_ptr() }
    }
}

/// A buffer that only the library fills.
struct Output(&'static Api, Buffer);

impl Output {
    fn new(api: &'static Api) -> Self {
        let length = 0;
        let value = null();
        Self(api, Buffer { length, value })
    }

    fn to_vec(&self) -> Vec<u8> {
        if self.1.value.is_null() {
            return Vec::new();
        }
        // SAFETY: the library has allocated `length` bytes at `value`, and they live until `drop`.
        unsafe { std::slice::from_raw_parts(self.1.value, self.1.length) }.to_vec()
    }
}

impl Drop for Output {
    fn drop(&mut self) {
        // SAFETY: the buffer is empty, or the library has allocated it.
        unsafe { (self.0.gss_release_buffer)(&mut 0, &mut self.1) };
    }
}

impl Api {
    /// Returns whether the call was the last one that its context needs. The library keeps the text of an error for the
    /// thread, so this follows the call directly.
    fn check(&'static self, major: u32, minor: u32) -> Result<bool, KerberosError> {
        if major & ERROR_BITS == 0 {
            return Ok(major & CONTINUE_NEEDED == 0);
        }

        let text = |status, kind| {
            let mut text = Output::new(self);
            // SAFETY: all pointers are to live values, and the mechanism may be null.
            unsafe { (self.gss_display_status)(&mut 0, status, kind, null(), &mut 0, &mut text.1) };
            // Principals in it are from the network.
            String::from_utf8_lossy(&text.to_vec()).replace(char::is_control, " ")
        };

        // The minor status of a token that has reached no mechanism has no meaning.
        let detail = Some(minor).filter(|minor| *minor != 0);
        let detail = detail.map(|minor| text(minor, 2));
        let detail = detail.filter(|text| !["", "Success", "Unknown error"].contains(&text.trim()));
        Err(KerberosError::Library {
            text: detail.unwrap_or_else(|| text(major, 1)).trim().to_owned(),
            code: (minor as i32).wrapping_sub(ERROR_BASE),
        })
    }
}

/// A handle, or null, with the function that releases it.
struct Owned(Handle, unsafe fn(&Api, *mut Handle));

// SAFETY: the library's handles belong to no thread.
unsafe impl Send for Owned {}
// SAFETY: the library locks a name or a credential while it uses it, and a context is only used through `&mut`.
unsafe impl Sync for Owned {}

impl Drop for Owned {
    fn drop(&mut self) {
        if let (false, Ok(api)) = (self.0.is_null(), api()) {
            // SAFETY: the library has made the handle, and its constructor has chosen the function for its kind.
            unsafe { (self.1)(api, &mut self.0) };
        }
    }
}

/// A principal.
pub(super) struct Name(Owned);

impl Name {
    fn none() -> Self {
        Self(Owned(null_mut(), |api, name| {
            // SAFETY: `Owned` passes a live name.
            unsafe { (api.gss_release_name)(&mut 0, name) };
        }))
    }

    /// A principal without a realm is in the default realm.
    pub(super) fn new(principal: &str) -> Result<Self, KerberosError> {
        let api = api()?;
        let mut name = Self::none();
        let mut minor = 0;
        let text = Buffer::from_slice(principal.as_bytes());
        // SAFETY: all pointers are to live values, and the library copies the text.
        let major =
            unsafe { (api.gss_import_name)(&mut minor, &text, PRINCIPAL_NAME, &mut name.0.0) };
        api.check(major, minor).map(|_| name)
    }

    fn display_name(&self) -> Result<String, KerberosError> {
        let api = api()?;
        let mut minor = 0;
        let mut text = Output::new(api);
        // SAFETY: the name is live or null, which is an error. The type of the name is optional.
        let major =
            unsafe { (api.gss_display_name)(&mut minor, self.0.0, &mut text.1, null_mut()) };
        api.check(major, minor)?;
        String::from_utf8(text.to_vec()).map_err(|_| KerberosError::PrincipalEncoding)
    }
}

/// `gss_cred_usage_t`
#[derive(Clone, Copy)]
pub(super) enum Usage {
    Client = 1,
    Server = 2,
}

/// Keys or tickets of a principal.
pub(super) struct Credential(Owned);

impl Credential {
    /// `store` has the keys `keytab` and `ccache`. Without a principal any one of the store counts.
    pub(super) fn acquire(
        principal: Option<&str>,
        usage: Usage,
        store: &[(&CStr, String)],
    ) -> Result<Self, KerberosError> {
        let api = api()?;
        let mut minor = 0;
        let name = principal.map_or_else(|| Ok(Name::none()), Name::new)?;
        let values = store.iter().map(|(_, value)| CString::new(value.as_str()));
        let values: Result<Vec<CString>, _> = values.collect();
        let values = values.map_err(|_| KerberosError::NullInPath)?;
        let pairs = store.iter().zip(&values);
        let pairs: Vec<_> = pairs.map(|((key, _), value)| [key.as_ptr(), value.as_ptr()]).collect();
        let store = Store { count: pairs.len() as u32, elements: pairs.as_ptr() };
        let store: *const Store = if pairs.is_empty() { null() } else { &store };
        let mechanisms = OidSet { count: 1, elements: KERBEROS };
        let mut credential = Owned(null_mut(), |api, credential| {
            // SAFETY: `Owned` passes a live credential.
            unsafe { (api.gss_release_cred)(&mut 0, credential) };
        });

        // SAFETY: all pointers are to values that outlive the call. Name, store and the last two may be null.
        let major = unsafe {
            (api.gss_acquire_cred_from)(
                &mut minor,
                name.0.0,
                u32::MAX,
                &mechanisms,
                usage as c_int,
                store,
                &mut credential.0,
                null_mut(),
                null_mut(),
            )
        };
        api.check(major, minor).map(|_| Self(credential))
    }

    /// The time that is left to a client's ticket. Fails if it has expired, which [`Self::acquire`] does not notice.
    pub(super) fn lifetime(&self) -> Result<Duration, KerberosError> {
        let api = api()?;
        let mut minor = 0;
        let mut seconds = 0;

        // SAFETY: the credential is live, and all results are optional.
        let major = unsafe {
            (api.gss_inquire_cred)(
                &mut minor,
                self.0.0,
                null_mut(),
                &mut seconds,
                null_mut(),
                null_mut(),
            )
        };
        api.check(major, minor).map(|_| Duration::from_secs(seconds.into()))
    }
}

/// The shared key of a client and a server.
pub(super) struct Context(Owned);

impl Context {
    pub(super) fn new() -> Self {
        Self(Owned(null_mut(), |api, context| {
            // SAFETY: `Owned` passes a live context. The token is optional.
            unsafe { (api.gss_delete_sec_context)(&mut 0, context, null_mut()) };
        }))
    }

    /// Takes a step as a client. Returns the token for the server, and whether the context is established.
    pub(super) fn initiate(
        &mut self,
        credential: &Credential,
        server: &Name,
        token: &[u8],
    ) -> Result<(Vec<u8>, bool), KerberosError> {
        let api = api()?;
        let mut minor = 0;
        let input = Buffer::from_slice(token);
        let mut output = Output::new(api);

        // SAFETY: the context is live or null, and all other handles are live. The null pointers are optional.
        let major = unsafe {
            (api.gss_init_sec_context)(
                &mut minor,
                credential.0.0,
                &mut self.0.0,
                server.0.0,
                KERBEROS,
                CLIENT_FLAGS,
                0,
                null_mut(),
                &input,
                null_mut(),
                &mut output.1,
                null_mut(),
                null_mut(),
            )
        };
        let is_established = api.check(major, minor)?;
        Ok((output.to_vec(), is_established))
    }

    /// Checks a client's ticket. Returns the context, the client's principal, and a token if the client wants a proof.
    pub(super) fn accept(
        credential: &Credential,
        token: &[u8],
    ) -> Result<(Self, String, Vec<u8>), KerberosError> {
        let api = api()?;
        let mut minor = 0;
        let mut context = Self::new();
        let mut client = Name::none();
        let input = Buffer::from_slice(token);
        let mut output = Output::new(api);

        // SAFETY: the credential is live, and context and name are null. The null pointers are optional.
        let major = unsafe {
            (api.gss_accept_sec_context)(
                &mut minor,
                &mut context.0.0,
                credential.0.0,
                &input,
                null_mut(),
                &mut client.0.0,
                null_mut(),
                &mut output.1,
                null_mut(),
                null_mut(),
                null_mut(),
            )
        };

        if api.check(major, minor)? {
            Ok((context, client.display_name()?, output.to_vec()))
        } else {
            Err(KerberosError::IncompleteTicket)
        }
    }

    /// Signs a message.
    pub(super) fn wrap(&mut self, message: &[u8]) -> Result<Vec<u8>, KerberosError> {
        let api = api()?;
        let mut minor = 0;
        let input = Buffer::from_slice(message);
        let mut output = Output::new(api);
        // SAFETY: the context is live or null, which is an error. The null pointer is optional.
        let major = unsafe {
            (api.gss_wrap)(&mut minor, self.0.0, 0, 0, &input, null_mut(), &mut output.1)
        };
        api.check(major, minor).map(|_| output.to_vec())
    }

    /// Checks a signed message.
    pub(super) fn verify(&mut self, token: &[u8]) -> Result<Vec<u8>, KerberosError> {
        let api = api()?;
        let mut minor = 0;
        // Some versions of the library work in the input.
        let mut token = token.to_vec();
        let input = Buffer { length: token.len(), value: token.as_mut_ptr() };
        let mut output = Output::new(api);
        // SAFETY: the context is live or null, which is an error. The null pointers are optional.
        let major = unsafe {
            (api.gss_unwrap)(&mut minor, self.0.0, &input, &mut output.1, null_mut(), null_mut())
        };
        api.check(major, minor).map(|_| output.to_vec())
    }
}

/// The realm that `krb5.conf` has for a host, or else its default realm.
pub(super) fn realm(host: Option<&str>) -> Option<String> {
    let api = api().ok()?;
    let host = host.and_then(|host| CString::new(host).ok());
    let mut context = null_mut();
    let mut found = String::new();

    // SAFETY: each result is read only after its call has succeeded, and is freed once. A list of realms ends with a
    // null pointer, and each realm with a null character.
    unsafe {
        if (api.krb5_init_context)(&mut context) != 0 {
            return None;
        }

        let mut list = null_mut();
        if host
            .is_some_and(|host| (api.krb5_get_host_realm)(context, host.as_ptr(), &mut list) == 0)
        {
            if !(*list).is_null() {
                found = CStr::from_ptr(*list).to_string_lossy().into_owned();
            }
            (api.krb5_free_host_realm)(context, list);
        }

        let mut default = null_mut();
        if found.is_empty() && (api.krb5_get_default_realm)(context, &mut default) == 0 {
            found = CStr::from_ptr(default).to_string_lossy().into_owned();
            (api.krb5_free_default_realm)(context, default);
        }
        (api.krb5_free_context)(context);
    }
    Some(found).filter(|realm| !realm.is_empty())
}
