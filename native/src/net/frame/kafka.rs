//! Kafka framing: a four-byte big-endian size, followed by that many bytes.

use super::{FrameError, FrameScan, FrameSize};

/// Length of the size prefix.
const SIZE_PREFIX: usize = 4;

/// Upper bound for the configurable frame size. Read as a size, the first four bytes of a TLS ClientHello or of any HTTP
/// method are above it, so neither can be mistaken for a frame.
pub const FRAME_SIZE_LIMIT: u32 = 0x1603_0000 - 1;

const METHODS: [&[u8; 4]; 10] = [b"GET ", b"POST", b"PUT ", b"HEAD", b"DELE", b"OPTI", b"PATC", b"CONN", b"TRAC", b"PRI "];

pub(super) fn scan(bytes: &[u8], frame_size_max: u32, is_first: bool) -> FrameScan {
    let Some(prefix) = bytes.first_chunk::<SIZE_PREFIX>() else { return FrameScan::Partial(FrameSize::AtLeast(SIZE_PREFIX)) };
    let size = i32::from_be_bytes(*prefix);
    match u32::try_from(size) {
        Ok(size) if size <= frame_size_max => {
            let total = SIZE_PREFIX + size as usize;
            if bytes.len() < total {
                FrameScan::Partial(FrameSize::Exactly(total))
            } else {
                FrameScan::Complete { prefix: SIZE_PREFIX, total }
            }
        }
        Ok(_) => FrameScan::Invalid(too_large(prefix, is_first)),
        Err(_) => FrameScan::Invalid(FrameError::NegativeSize),
    }
}

fn too_large(prefix: &[u8; SIZE_PREFIX], is_first: bool) -> FrameError {
    match prefix {
        _ if !is_first => FrameError::TooLarge,
        [0x16, 0x03, 0..=4, _] => FrameError::Tls,
        _ if METHODS.contains(&prefix) => FrameError::Http,
        _ => FrameError::TooLarge,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const MAX: u32 = 100 << 20;

    fn first(bytes: &[u8]) -> FrameScan {
        scan(bytes, MAX, true)
    }

    #[test]
    fn a_frame_is_complete_with_its_last_byte() {
        assert_eq!(first(&[]), FrameScan::Partial(FrameSize::AtLeast(SIZE_PREFIX)));
        assert_eq!(first(&[0, 0, 0]), FrameScan::Partial(FrameSize::AtLeast(SIZE_PREFIX)));
        assert_eq!(first(&[0, 0, 0, 2]), FrameScan::Partial(FrameSize::Exactly(6)));
        assert_eq!(first(&[0, 0, 0, 2, 9]), FrameScan::Partial(FrameSize::Exactly(6)));
        assert_eq!(first(&[0, 0, 0, 2, 9, 9]), FrameScan::Complete { prefix: SIZE_PREFIX, total: 6 });
        assert_eq!(first(&[0, 0, 0, 2, 9, 9, 0]), FrameScan::Complete { prefix: SIZE_PREFIX, total: 6 });
        assert_eq!(first(&[0, 0, 0, 0]), FrameScan::Complete { prefix: SIZE_PREFIX, total: 4 });
    }

    #[test]
    fn invalid_sizes_are_classified() {
        assert_eq!(first(&MAX.to_be_bytes()), FrameScan::Partial(FrameSize::Exactly(MAX as usize + 4)));
        assert_eq!(first(&(MAX + 1).to_be_bytes()), FrameScan::Invalid(FrameError::TooLarge));
        assert_eq!(first(&(-1i32).to_be_bytes()), FrameScan::Invalid(FrameError::NegativeSize));
        assert_eq!(first(&i32::MIN.to_be_bytes()), FrameScan::Invalid(FrameError::NegativeSize));
    }

    #[test]
    fn http_and_tls_are_recognised_only_in_the_first_frame() {
        for method in METHODS {
            assert_eq!(first(method), FrameScan::Invalid(FrameError::Http));
            assert_eq!(
                scan(method, FRAME_SIZE_LIMIT, true),
                FrameScan::Invalid(FrameError::Http),
                "HTTP is recognised even with the largest frame size limit"
            );
            assert_eq!(scan(method, MAX, false), FrameScan::Invalid(FrameError::TooLarge));
        }
        for minor in 0..=4 {
            assert_eq!(scan(&[0x16, 3, minor, 0], FRAME_SIZE_LIMIT, true), FrameScan::Invalid(FrameError::Tls));
        }
    }
}
