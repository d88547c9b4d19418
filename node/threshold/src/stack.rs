//! Wiping of the copies of secrets that a computation leaves on the stack.

/// Does the work, and then overwrites `BYTES` of the stack that it used.
pub fn wiping_stack<const BYTES: usize, T>(work: impl FnOnce() -> T) -> T {
    // Inlined work would use the caller's frame, which is not overwritten.
    #[inline(never)]
    fn in_own_frame<U>(work: impl FnOnce() -> U) -> U {
        work()
    }
    let result = in_own_frame(work);
    zeroize::zeroize_stack::<BYTES>();
    result
}
