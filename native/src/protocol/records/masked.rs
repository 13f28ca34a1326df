//! Reads bytes that carry a WebSocket mask (RFC 6455) without unmasking them in place. A caller that copies the bytes anyway
//! can unmask and copy in one pass.

use std::borrow::Cow;
use std::ops::Range;

/// A four-byte masking key, repeated over the payload and XORed with it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Mask(pub [u8; 4]);

impl Mask {
    pub const NONE: Self = Self([0; 4]);

    /// Masks or unmasks `bytes` in place.
    pub fn toggle(self, bytes: &mut [u8]) {
        if self == Self::NONE {
            return;
        }
        let (words, rest) = bytes.as_chunks_mut();
        words.iter_mut().for_each(|word| *word = self.toggled(*word));
        rest.iter_mut().zip(self.0.iter().cycle()).for_each(|(byte, key)| *byte ^= key);
    }

    fn toggled(self, word: [u8; 8]) -> [u8; 8] {
        let half = u64::from(u32::from_ne_bytes(self.0));
        (u64::from_ne_bytes(word) ^ (half << 32 | half)).to_ne_bytes()
    }

    /// Returns the mask for data that starts `size` bytes later. This runs for every stride of a copy, so it avoids slice
    /// rotation, which would compile to a function call.
    fn advanced_by(self, size: usize) -> Self {
        Self(std::array::from_fn(|at| self.0[(size + at) % 4]))
    }
}

#[derive(Clone, Copy, Debug)]
pub struct Masked<'bytes> {
    bytes: &'bytes [u8],
    mask: Mask,
}

impl<'bytes> Masked<'bytes> {
    #[must_use]
    pub fn new(bytes: &'bytes [u8], mask: Mask) -> Self {
        Self { bytes, mask }
    }

    /// Wraps bytes that are not masked.
    #[must_use]
    pub fn unmasked(bytes: &'bytes [u8]) -> Self {
        Self::new(bytes, Mask::NONE)
    }

    #[must_use]
    pub fn size(self) -> usize {
        self.bytes.len()
    }

    #[must_use]
    pub fn get(self, position: usize) -> Option<u8> {
        Some(self.bytes.get(position)? ^ self.mask.0[position % 4])
    }

    #[must_use]
    pub fn slice(self, part: Range<usize>) -> Self {
        Self { mask: self.mask.advanced_by(part.start), bytes: &self.bytes[part] }
    }

    /// The unmasked bytes, which are copied only if they have a mask.
    #[must_use]
    pub fn to_bytes(self) -> Cow<'bytes, [u8]> {
        let mut bytes = Cow::Borrowed(self.bytes);
        if self.mask != Mask::NONE {
            self.mask.toggle(bytes.to_mut());
        }
        bytes
    }

    /// Copies and unmasks as many leading bytes as fit in `buffer`, and returns the filled part.
    pub fn copy_to(self, buffer: &mut [u8]) -> &[u8] {
        let size = self.size().min(buffer.len());
        let (source, target) = (&self.bytes[..size], &mut buffer[..size]);
        if self.mask == Mask::NONE {
            target.copy_from_slice(source);
            return target;
        }
        let ((words, rest), (target_words, target_rest)) = (source.as_chunks(), target.as_chunks_mut());
        target_words.iter_mut().zip(words).for_each(|(target, word)| *target = self.mask.toggled(*word));
        target_rest.copy_from_slice(rest);
        self.mask.toggle(target_rest);
        target
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The example is from RFC 6455, section 5.7.
    #[test]
    fn unmasks_the_rfc_example() {
        let (mut bytes, mask) = ([0x7f, 0x9f, 0x4d, 0x51, 0x58], Mask([0x37, 0xfa, 0x21, 0x3d]));
        assert_eq!(Masked::new(&bytes, mask).copy_to(&mut [0; 9]), b"Hello");
        mask.toggle(&mut bytes);
        assert_eq!(&bytes, b"Hello");
    }

    #[test]
    fn every_subrange_unmasks_to_the_original_bytes() {
        let unmasked: Vec<u8> = (0..45).collect();
        for mask in [Mask::NONE, Mask([0x80, 0, 0x37, 0xff])] {
            let bytes: Vec<u8> = unmasked.iter().enumerate().map(|(at, byte)| byte ^ mask.0[at % 4]).collect();
            let mut toggled = bytes.clone();
            mask.toggle(&mut toggled);
            assert_eq!(toggled, unmasked);
            for (start, end) in (0..=45).flat_map(|start| (start..=45).map(move |end| (start, end))) {
                let (part, expected) = (Masked::new(&bytes, mask).slice(start..end), &unmasked[start..end]);
                assert_eq!(part.copy_to(&mut [0; 64]), expected);
                assert_eq!(part.copy_to(&mut [0; 11]), &expected[..expected.len().min(11)]);
                assert!((0..50).all(|position| part.get(position) == expected.get(position).copied()));
            }
        }
    }
}
