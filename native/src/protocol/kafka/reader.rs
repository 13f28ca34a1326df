//! A cursor over a request frame. Every read returns `None` if the bytes do not hold the expected value. Lengths and counts
//! are checked against the remaining bytes before they are used.

use crate::protocol::records::batch::OFFSET_MAX;
use std::ops::Range;

/// Limit on the total number of array elements in one request. Reused vectors never shrink, so larger requests are left to
/// the TypeScript codec, whose memory is garbage-collected.
pub(super) const ELEMENTS_MAX: usize = 1 << 16;

#[derive(Clone, Copy)]
pub(super) struct Reader<'frame> {
    /// Truncated at the end of the frame or of the tagged field being read. Positions are always relative to the whole frame.
    frame: &'frame [u8],
    position: usize,
    is_flexible: bool,
    elements_remaining: usize,
}

impl<'frame> Reader<'frame> {
    pub fn new(frame: &'frame [u8], is_flexible: bool) -> Self {
        Self { frame, position: 0, is_flexible, elements_remaining: ELEMENTS_MAX }
    }

    pub fn position(&self) -> usize {
        self.position
    }

    pub fn remaining(&self) -> usize {
        self.frame.len() - self.position
    }

    /// Returns `None` if unread bytes remain.
    pub fn end(&self) -> Option<()> {
        (self.remaining() == 0).then_some(())
    }

    pub fn slice(&self, range: &Range<usize>) -> &'frame [u8] {
        &self.frame[range.clone()]
    }

    /// Advances by `size` bytes and returns their range.
    pub fn take(&mut self, size: usize) -> Option<Range<usize>> {
        if size > self.remaining() {
            return None;
        }
        let from = self.position;
        self.position += size;
        Some(from..self.position)
    }

    pub fn array<const SIZE: usize>(&mut self) -> Option<[u8; SIZE]> {
        let range = self.take(SIZE)?;
        self.frame[range].try_into().ok()
    }

    pub fn i8(&mut self) -> Option<i8> {
        self.array().map(i8::from_be_bytes)
    }

    pub fn i16(&mut self) -> Option<i16> {
        self.array().map(i16::from_be_bytes)
    }

    pub fn i32(&mut self) -> Option<i32> {
        self.array().map(i32::from_be_bytes)
    }

    /// Reads an offset, clamped to ±(2^53 - 1) to match the TypeScript codec. Clients send the maximum `i64` to mean "past
    /// the end".
    pub fn offset(&mut self) -> Option<i64> {
        self.array().map(i64::from_be_bytes).map(|offset| offset.clamp(-OFFSET_MAX, OFFSET_MAX))
    }

    /// Reads an unsigned varint of at most 32 bits and five bytes. Non-minimal encodings are accepted.
    pub fn varint(&mut self) -> Option<u32> {
        let mut value = 0u64;
        for shift in [0, 7, 14, 21, 28] {
            let [byte] = self.array()?;
            value |= u64::from(byte & 0x7f) << shift;
            if byte < 0x80 {
                return u32::try_from(value).ok();
            }
        }
        None
    }

    /// Reads a nullable string and returns its range.
    pub fn string(&mut self) -> Option<Option<Range<usize>>> {
        let size = if self.is_flexible { self.compact_size()? } else { self.i16()?.into() };
        self.sized(size)
    }

    /// Reads the client id, which has an `i16` length in every header version, including flexible ones.
    pub fn client_id(&mut self) -> Option<Option<Range<usize>>> {
        let size = self.i16()?;
        self.sized(size.into())
    }

    /// Reads a nullable bytes or records field and returns its range.
    pub fn bytes(&mut self) -> Option<Option<Range<usize>>> {
        let size = self.array_length()?;
        self.sized(size)
    }

    /// Reads the length of a non-nullable array.
    pub fn count(&mut self) -> Option<usize> {
        let count = usize::try_from(self.array_length()?).ok()?;
        // Each element takes at least one byte.
        if count > self.remaining() {
            return None;
        }
        self.elements_remaining = self.elements_remaining.checked_sub(count)?;
        Some(count)
    }

    fn array_length(&mut self) -> Option<i64> {
        if self.is_flexible { self.compact_size() } else { self.i32().map(i64::from) }
    }

    /// Reads a compact length, which is encoded as length + 1. Null therefore becomes -1, as in non-compact lengths.
    fn compact_size(&mut self) -> Option<i64> {
        self.varint().map(|size| i64::from(size) - 1)
    }

    fn sized(&mut self, size: i64) -> Option<Option<Range<usize>>> {
        if size == -1 {
            return Some(None);
        }
        self.take(usize::try_from(size).ok()?).map(Some)
    }

    /// Reads the tagged fields at the end of a struct. Does nothing in non-flexible versions. `read` receives the tag and a
    /// reader limited to that field, and returns `None` if the field is malformed.
    pub fn tagged(&mut self, mut read: impl FnMut(u32, &mut Self) -> Option<()>) -> Option<()> {
        if !self.is_flexible {
            return Some(());
        }
        // Each field takes at least two bytes, so an inflated count runs into the end of the frame and cannot cause a long loop.
        for _ in 0..self.varint()? {
            let tag = self.varint()?;
            let size = self.varint()? as usize;
            let field = self.take(size)?;
            read(tag, &mut Self { frame: &self.frame[..field.end], position: field.start, ..*self })?;
        }
        Some(())
    }

    pub fn skip_tagged(&mut self) -> Option<()> {
        self.tagged(|_, _| Some(()))
    }
}
