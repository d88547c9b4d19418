//! Certification path validation (RFC 5280 section 6.1) by AWS-LC, for which `aws-lc-rs` has no safe interface.
//!
//! It checks signatures, names, basic constraints, key usage, name constraints, critical extensions and policies. The
//! caller judges validity periods and revocation, because a signature can outlive its certificate.
//!
//! AWS-LC is already built for TLS. `pkix-path` 0.3 refuses a root's link certificate, and `certval` 0.2 is a release
//! candidate that needs a second generation of the RustCrypto crates.

#![expect(unsafe_code, reason = "this crate is the binding")]

use std::ffi::{CStr, CString, c_int};
use std::ptr::null_mut;

use aws_lc_sys as lc;

const ANY_POLICY: &str = "2.5.29.32.0";

/// The reason why a path is invalid.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct InvalidPath {
    /// The position of the certificate at fault.
    pub position: usize,
    pub reason: String,
}

/// Validates a path of DER certificates that ends with its trust anchor. If there are `policies`, as dotted OIDs, one
/// of them must hold along the path.
pub fn validate(path: &[&[u8]], policies: &[String]) -> Result<(), InvalidPath> {
    lc::init();
    let outcome = run(path, policies);
    // SAFETY: It clears this thread's queue, in which other users of AWS-LC would find our errors.
    unsafe { lc::ERR_clear_error() };
    outcome.unwrap_or_else(|| Err(InvalidPath { position: 0, reason: "its path cannot be decoded".to_owned() }))
}

/// Returns `None` if the validation cannot be set up. The context is declared last, so it is freed before the objects
/// that it borrows.
fn run(path: &[&[u8]], policies: &[String]) -> Option<Result<(), InvalidPath>> {
    let path = path.iter().map(|der| certificate(der)).collect::<Option<Vec<_>>>()?;
    // AWS-LC has no default for a path whose own CA requires an explicit policy.
    let accepted = policies.iter().map(String::as_str).chain(policies.is_empty().then_some(ANY_POLICY));
    let accepted = accepted.map(oid).collect::<Option<Vec<_>>>()?;
    let [target, intermediates @ .., anchor] = &path[..] else { return None };
    let (intermediates, required) = (stack(intermediates)?, stack(&accepted)?);
    // SAFETY: It takes no argument.
    let store = Owned::new(unsafe { lc::X509_STORE_new() }, lc::X509_STORE_free)?;
    // SAFETY: Both are live, and the store takes its own reference.
    succeeded(unsafe { lc::X509_STORE_add_cert(store.pointer, anchor.pointer) })?;
    // SAFETY: It takes no argument.
    let owned = Owned::new(unsafe { lc::X509_STORE_CTX_new() }, lc::X509_STORE_CTX_free)?;
    let context = owned.pointer;
    // SAFETY: The arguments outlive the context, and the stack holds certificates.
    succeeded(unsafe {
        lc::X509_STORE_CTX_init(context, store.pointer, target.pointer, intermediates.pointer.cast())
    })?;

    let mut flags = lc::X509_V_FLAG_PARTIAL_CHAIN
        | lc::X509_V_FLAG_NO_CHECK_TIME
        | lc::X509_V_FLAG_POLICY_CHECK
        | lc::X509_V_FLAG_CB_ISSUER_CHECK;
    if !policies.is_empty() {
        flags |= lc::X509_V_FLAG_EXPLICIT_POLICY;
    }
    // SAFETY: The context is initialized.
    let parameters = unsafe { lc::X509_STORE_CTX_get0_param(context) };
    // SAFETY: The context owns the parameters. The stack holds OIDs, which are copied.
    succeeded(unsafe { lc::X509_VERIFY_PARAM_set1_policies(parameters, required.pointer.cast()) })?;
    // SAFETY: The context is initialized.
    unsafe { lc::X509_STORE_CTX_set_flags(context, flags.try_into().ok()?) };
    // SAFETY: The context is initialized, and the callback cannot unwind.
    unsafe { lc::X509_STORE_CTX_set_verify_cb(context, Some(tolerate)) };
    // SAFETY: The context is initialized, and has not been used.
    if unsafe { lc::X509_verify_cert(context) } == 1 {
        return Some(Ok(()));
    }

    // SAFETY: The context is initialized.
    let code = unsafe { lc::X509_STORE_CTX_get_error(context) };
    // SAFETY: The context is initialized.
    let position = unsafe { lc::X509_STORE_CTX_get_error_depth(context) }.try_into().ok()?;
    // SAFETY: It accepts any code.
    let text = unsafe { lc::X509_verify_cert_error_string(code as _) };
    // SAFETY: The text is a static C string.
    let reason = unsafe { CStr::from_ptr(text) }.to_string_lossy().into_owned();
    Some(Err(InvalidPath { position, reason }))
}

/// Waives two checks that RFC 5280 does not ask for, and that real hierarchies fail.
unsafe extern "C" fn tolerate(has_passed: c_int, context: *mut lc::X509_STORE_CTX) -> c_int {
    // SAFETY: AWS-LC passes the context that it is validating.
    match unsafe { lc::X509_STORE_CTX_get_error(context) } {
        // HPKI certificates name the serial of their CA's certificate, which changes when that is issued again.
        lc::X509_V_ERR_AKID_ISSUER_SERIAL_MISMATCH => 1,
        // A trust anchor needs no basicConstraints.
        lc::X509_V_ERR_INVALID_CA if has_passed == 0 => {
            // SAFETY: As above.
            let position = unsafe { lc::X509_STORE_CTX_get_error_depth(context) };
            // SAFETY: As above.
            let path = unsafe { lc::X509_STORE_CTX_get0_chain(context) };
            // SAFETY: The context owns the stack.
            let length = unsafe { lc::OPENSSL_sk_num(path.cast()) };
            (usize::try_from(position + 1) == Ok(length)).into()
        }
        _ => has_passed,
    }
}

/// An object of AWS-LC, which is freed when it is dropped.
struct Owned<T> {
    pointer: *mut T,
    free: unsafe extern "C" fn(*mut T),
}

impl<T> Owned<T> {
    fn new(pointer: *mut T, free: unsafe extern "C" fn(*mut T)) -> Option<Self> {
        (!pointer.is_null()).then(|| Self { pointer, free })
    }
}

impl<T> Drop for Owned<T> {
    fn drop(&mut self) {
        // SAFETY: The pointer came from the constructor that belongs to `free`, and nothing else frees it.
        unsafe { (self.free)(self.pointer) }
    }
}

fn certificate(der: &[u8]) -> Option<Owned<lc::X509>> {
    // SAFETY: It reads within the slice, and copies what it keeps.
    Owned::new(unsafe { lc::d2i_X509(null_mut(), &mut der.as_ptr(), der.len().try_into().ok()?) }, lc::X509_free)
}

fn oid(dotted: &str) -> Option<Owned<lc::ASN1_OBJECT>> {
    let text = CString::new(dotted).ok()?;
    // SAFETY: The text is a live C string.
    Owned::new(unsafe { lc::OBJ_txt2obj(text.as_ptr(), 1) }, lc::ASN1_OBJECT_free)
}

/// Returns a stack that points at the items without owning them.
fn stack<T>(items: &[Owned<T>]) -> Option<Owned<lc::OPENSSL_STACK>> {
    // SAFETY: It takes no argument.
    let stack = Owned::new(unsafe { lc::OPENSSL_sk_new_null() }, lc::OPENSSL_sk_free)?;
    // SAFETY: The stack is live, and only stores the pointer.
    items.iter().all(|item| unsafe { lc::OPENSSL_sk_push(stack.pointer, item.pointer.cast()) } != 0).then_some(stack)
}

fn succeeded(status: c_int) -> Option<()> {
    (status == 1).then_some(())
}
