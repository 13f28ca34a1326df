//! An N-API argument type that lets Rust read and write a JavaScript `Float64Array` in place. Frequent calls, such as a tick of
//! the store or the sockets, pass their commands and results this way, so that no JavaScript object is created for each. One
//! element of the array is called a *word*.

use super::typed_array::elements_of;
use napi::bindgen_prelude::{FromNapiValue, TypeName, ValidateNapiValue};
use napi::{Result, ValueType, sys};

/// A `Float64Array` borrowed from JavaScript for the duration of one call.
pub struct BorrowedArray<'call>(&'call mut [f64]);

impl BorrowedArray<'_> {
    pub fn words(&mut self) -> &mut [f64] {
        self.0
    }
}

impl FromNapiValue for BorrowedArray<'_> {
    unsafe fn from_napi_value(env: sys::napi_env, value: sys::napi_value) -> Result<Self> {
        // SAFETY: `value` belongs to the current call.
        let (pointer, count) = unsafe { elements_of(env, value, sys::TypedarrayType::float64_array, "Float64Array")? };
        if count == 0 {
            return Err(napi::Error::new(napi::Status::InvalidArg, "expected a non-empty Float64Array"));
        }
        // SAFETY: the array stays alive and has no other user while JavaScript waits for the call to return.
        Ok(Self(unsafe { std::slice::from_raw_parts_mut(pointer.cast(), count) }))
    }
}

impl TypeName for BorrowedArray<'_> {
    fn type_name() -> &'static str {
        "Float64Array"
    }

    fn value_type() -> ValueType {
        ValueType::Object
    }
}

impl ValidateNapiValue for BorrowedArray<'_> {}
