//! Appends one frame to a buffer that may already hold other frames.

use super::request::Api;

pub(super) struct Writer<'buffer> {
    pub buffer: &'buffer mut Vec<u8>,
    /// Position of the frame's size prefix, which is filled in at the end.
    frame_start: usize,
    /// Number of bytes that belong to the frame but are not in the buffer.
    gap_bytes: usize,
    is_flexible: bool,
}

impl<'buffer> Writer<'buffer> {
    /// Writes a placeholder for the size, then the response header.
    pub fn begin(api: &Api, version: i16, correlation_id: i32, buffer: &'buffer mut Vec<u8>) -> Self {
        let mut writer = Self { frame_start: buffer.len(), buffer, gap_bytes: 0, is_flexible: api.is_flexible(version) };
        writer.i32(0);
        writer.i32(correlation_id);
        writer.empty_tagged_fields();
        writer
    }

    /// Writes a request header without a client id. The frame has no size prefix, so `finish` does not apply.
    pub fn begin_request(api: &Api, version: i16, correlation_id: i32, buffer: &'buffer mut Vec<u8>) -> Self {
        let mut writer = Self { frame_start: buffer.len(), buffer, gap_bytes: 0, is_flexible: api.is_flexible(version) };
        writer.i16(api.key);
        writer.i16(version);
        writer.i32(correlation_id);
        writer.i16(-1);
        writer.empty_tagged_fields();
        writer
    }

    /// Fills in the size prefix. Panics if the frame does not fit an `i32`, so callers must limit how much they read for one
    /// response.
    pub fn finish(self) {
        let size = self.buffer.len() - self.frame_start - 4 + self.gap_bytes;
        let size = i32::try_from(size).expect("a response is smaller than 2 GiB");
        self.buffer[self.frame_start..self.frame_start + 4].copy_from_slice(&size.to_be_bytes());
    }

    pub fn raw(&mut self, bytes: &[u8]) {
        self.buffer.extend_from_slice(bytes);
    }

    pub fn i16(&mut self, value: i16) {
        self.raw(&value.to_be_bytes());
    }

    pub fn i32(&mut self, value: i32) {
        self.raw(&value.to_be_bytes());
    }

    pub fn i64(&mut self, value: i64) {
        self.raw(&value.to_be_bytes());
    }

    fn varint(&mut self, value: usize) {
        let mut rest = value;
        while rest >= 0x80 {
            self.buffer.push(rest as u8 | 0x80);
            rest >>= 7;
        }
        self.buffer.push(rest as u8);
    }

    /// Writes a string. Its length fits, because it came from a request of the same version.
    pub fn string(&mut self, string: &[u8]) {
        if self.is_flexible {
            self.varint(string.len() + 1);
        } else {
            self.i16(string.len() as i16);
        }
        self.raw(string);
    }

    pub fn null_string(&mut self) {
        if self.is_flexible {
            self.varint(0);
        } else {
            self.i16(-1);
        }
    }

    /// Writes an array length.
    pub fn count(&mut self, count: usize) {
        if self.is_flexible {
            self.varint(count + 1);
        } else {
            self.i32(count as i32);
        }
    }

    /// Writes a null array or null bytes.
    pub fn null(&mut self) {
        if self.is_flexible {
            self.varint(0);
        } else {
            self.i32(-1);
        }
    }

    /// Writes the length of `size` bytes that the sender will insert here, and returns the insertion position.
    pub fn gap(&mut self, size: usize) -> usize {
        self.count(size);
        self.gap_bytes += size;
        self.buffer.len()
    }

    /// Writes the empty tagged-fields section that ends a struct in flexible versions.
    pub fn empty_tagged_fields(&mut self) {
        if self.is_flexible {
            self.varint(0);
        }
    }
}
