use super::{BatchError, size_of_batch};

/// Iterates over concatenated batches, yielding one slice per batch. An invalid length or a truncated batch yields an error
/// and ends the iteration.
#[must_use]
pub fn split_batches(bytes: &[u8]) -> SplitBatches<'_> {
    SplitBatches { rest: bytes }
}

#[derive(Clone, Debug)]
pub struct SplitBatches<'bytes> {
    rest: &'bytes [u8],
}

impl<'bytes> SplitBatches<'bytes> {
    fn take(&mut self) -> Result<&'bytes [u8], BatchError> {
        let needed = size_of_batch(self.rest)? as usize;
        self.rest.split_off(..needed).ok_or(BatchError::TooShort { size: self.rest.len(), needed })
    }
}

impl<'bytes> Iterator for SplitBatches<'bytes> {
    type Item = Result<&'bytes [u8], BatchError>;

    fn next(&mut self) -> Option<Self::Item> {
        if self.rest.is_empty() {
            return None;
        }
        let taken = self.take();
        if taken.is_err() {
            self.rest = &[];
        }
        Some(taken)
    }
}
