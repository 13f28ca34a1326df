use napi::{Error, Result, Status, check_status, sys};
use std::ffi::c_void;
use std::ptr::null_mut;

/// Returns the address and element count of a typed array, or an error if the value is not a typed array of this kind.
///
/// # Safety
/// `env` and `value` must belong to the current call.
pub(super) unsafe fn elements_of(
    env: sys::napi_env,
    value: sys::napi_value,
    kind: i32,
    name: &str,
) -> Result<(*mut c_void, usize)> {
    let (mut actual_kind, mut count, mut pointer) = (0, 0, null_mut());
    // SAFETY: guaranteed by the caller. Unwanted out-parameters may be null.
    let status = unsafe {
        sys::napi_get_typedarray_info(env, value, &raw mut actual_kind, &raw mut count, &raw mut pointer, null_mut(), null_mut())
    };
    check_status!(status, "expected a typed array")?;
    if actual_kind != kind {
        return Err(Error::new(Status::InvalidArg, format!("expected a {name}")));
    }
    Ok((pointer, count))
}
