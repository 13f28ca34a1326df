use super::typed_array::elements_of;
use crate::io::SharedSlice;
use napi::bindgen_prelude::{FromNapiValue, TypeName, ValidateNapiValue};
use napi::{Result, ValueType, sys};

/// A view of memory that JavaScript allocated and shares between threads: a `SharedArrayBuffer` passed as a `Uint8Array`,
/// because napi rejects the bare buffer. It holds only the address, so the buffer's creator must keep it alive until no
/// thread uses it.
#[derive(Clone, Copy)]
pub struct SharedMemory {
    pointer: *mut u8,
    size: usize,
}

impl SharedMemory {
    #[must_use]
    pub fn pointer(self) -> *mut u8 {
        self.pointer
    }

    #[must_use]
    pub fn size(self) -> usize {
        self.size
    }

    /// # Safety
    /// JavaScript must keep the memory alive for as long as the slice, or any slice derived from it, is used. It always does
    /// during the call that passed this view.
    pub unsafe fn slice(self) -> SharedSlice {
        let size = u32::try_from(self.size).expect("the view is smaller than 4 GiB");
        // SAFETY: guaranteed by the caller.
        unsafe { SharedSlice::from_raw(self.pointer, size) }
    }
}

impl FromNapiValue for SharedMemory {
    unsafe fn from_napi_value(env: sys::napi_env, value: sys::napi_value) -> Result<Self> {
        // SAFETY: `value` belongs to the current call.
        let (pointer, size) = unsafe { elements_of(env, value, sys::TypedarrayType::uint8_array, "Uint8Array")? };
        Ok(Self { pointer: pointer.cast(), size })
    }
}

impl TypeName for SharedMemory {
    fn type_name() -> &'static str {
        "Uint8Array"
    }

    fn value_type() -> ValueType {
        ValueType::Object
    }
}

impl ValidateNapiValue for SharedMemory {}
