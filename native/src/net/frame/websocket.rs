//! WebSocket framing: RFC 6455 client frames, and the HTTP request head that precedes them.
//!
//! ```text
//!   fin, 3 reserved bits, opcode | mask bit, size | 2- or 8-byte size if size is 126 or 127 | 4-byte masking key | payload
//! ```
//! This module validates each frame on its own. TypeScript validates their order (ts/gateway/websocket).

use super::{FrameError, FrameScan, FrameSize};

/// Maximum size of the HTTP request head.
pub const HANDSHAKE_SIZE_MAX: usize = 8 << 10;
/// Each frame is reported with a `head` value, which is its first byte. This one stands for the HTTP handshake. It cannot collide
/// with a frame's first byte, which has only eight bits.
pub const HANDSHAKE: u16 = 0x100;

/// The `head` value of an unfragmented binary message.
pub const WHOLE_MESSAGE: u16 = (FINAL | BINARY) as u16;

const FINAL: u8 = 0x80;
const BINARY: u8 = 2;
const RESERVED: u8 = 0x70;
const OPCODE: u8 = 0x0f;
const IS_CONTROL: u8 = 0x08;
const MASKED: u8 = 0x80;
/// Maximum payload size of a control frame.
const CONTROL_SIZE_MAX: u64 = 125;
const KEY_SIZE: usize = 4;

pub(super) fn scan(bytes: &[u8], size_max: u32) -> FrameScan {
    let [first, second, sized @ ..] = bytes else { return FrameScan::Partial(FrameSize::AtLeast(2)) };
    let short = second & !MASKED;
    let (size_width, least) = match short {
        126 => (2, 126),
        127 => (8, 1 << 16),
        _ => (0, 0),
    };
    let is_control = first & IS_CONTROL != 0;
    let is_known = matches!(first & OPCODE, 0..=2 | 8..=10);
    let is_whole_control = first & FINAL != 0 && u64::from(short) <= CONTROL_SIZE_MAX;
    if first & RESERVED != 0 || !is_known || second & MASKED == 0 || is_control && !is_whole_control {
        return FrameScan::Invalid(FrameError::ProtocolViolation);
    }
    let prefix = 2 + size_width + KEY_SIZE;
    let Some(sized) = sized.get(..size_width) else { return FrameScan::Partial(FrameSize::AtLeast(prefix)) };
    let size = sized.iter().fold(if size_width == 0 { u64::from(short) } else { 0 }, |size, byte| size << 8 | u64::from(*byte));
    if size < least || size >> 63 != 0 {
        return FrameScan::Invalid(FrameError::ProtocolViolation);
    }
    if size > u64::from(size_max) {
        return FrameScan::Invalid(FrameError::TooLarge);
    }
    let total = prefix + size as usize;
    if bytes.len() < total { FrameScan::Partial(FrameSize::Exactly(total)) } else { FrameScan::Complete { prefix, total } }
}

/// Appends the server-side header of an unfragmented binary message. Must match ts/gateway/websocket.
pub fn write_header(size: usize, frame: &mut Vec<u8>) {
    frame.push(FINAL | BINARY);
    let sized = (size as u64).to_be_bytes();
    match size {
        0..126 => frame.push(size as u8),
        126..0x1_0000 => {
            frame.push(126);
            frame.extend_from_slice(&sized[6..]);
        }
        _ => {
            frame.push(127);
            frame.extend_from_slice(&sized);
        }
    }
}

/// The masking key of a complete frame: the last four bytes of its prefix.
#[must_use]
pub fn key_of(prefix: &[u8]) -> [u8; KEY_SIZE] {
    *prefix.last_chunk().expect("a client frame has a masking key")
}

/// Scans for an HTTP request head, which ends with an empty line. The bytes after it are left for the connection's next handler.
pub(super) fn scan_handshake(bytes: &[u8]) -> FrameScan {
    const END: &[u8] = b"\r\n\r\n";
    match bytes.first() {
        // A TLS handshake starts with this byte, so the client is using TLS on a plain port.
        Some(0x16) => return FrameScan::Invalid(FrameError::Tls),
        Some(first) if !first.is_ascii_uppercase() => return FrameScan::Invalid(FrameError::ProtocolViolation),
        _ => {}
    }
    let head = &bytes[..bytes.len().min(HANDSHAKE_SIZE_MAX)];
    if let Some(at) = head.windows(END.len()).position(|four| four == END) {
        return FrameScan::Complete { prefix: 0, total: at + END.len() };
    }
    if head.len() == HANDSHAKE_SIZE_MAX {
        return FrameScan::Invalid(FrameError::TooLarge);
    }
    let matched = (1..END.len()).rev().find(|&count| head.ends_with(&END[..count])).unwrap_or(0);
    FrameScan::Partial(FrameSize::AtLeast(head.len() + END.len() - matched))
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    const MAX: u32 = 1 << 20;
    const KEY: [u8; 4] = [1, 2, 3, 4];

    /// Builds a client frame whose extended size field has `size_width` bytes.
    fn frame(first: u8, size: usize, size_width: usize) -> Vec<u8> {
        let short = match size_width {
            0 => size as u8,
            2 => 126,
            _ => 127,
        };
        let sized = (size as u64).to_be_bytes();
        [&[first, MASKED | short], &sized[8 - size_width..], &KEY, &vec![7; size]].concat()
    }

    fn size_width_of(size: usize) -> usize {
        match size {
            0..126 => 0,
            126..0x1_0000 => 2,
            _ => 8,
        }
    }

    /// Covers the per-frame rules of RFC 6455 sections 5.2 and 5.5.
    #[test]
    fn invalid_client_frames_are_detected_from_their_header() {
        let violations: [(&str, Vec<u8>); 12] = [
            ("first reserved bit", frame(0xc2, 1, 0)),
            ("second reserved bit", frame(0xa2, 1, 0)),
            ("third reserved bit", frame(0x92, 1, 0)),
            ("opcode 3", frame(0x83, 1, 0)),
            ("opcode 7", frame(0x87, 1, 0)),
            ("opcode 11", frame(0x8b, 1, 0)),
            ("opcode 15", frame(0x8f, 1, 0)),
            ("not masked", vec![0x82, 1, 7]),
            ("a fragmented ping", frame(0x09, 1, 0)),
            ("a ping of 126 bytes", frame(0x89, 126, 2)),
            ("a two-byte size that is not minimal", frame(0x82, 125, 2)),
            ("an eight-byte size that is not minimal", frame(0x82, 0xffff, 8)),
        ];
        for (name, bytes) in violations {
            assert_eq!(scan(&bytes, MAX), FrameScan::Invalid(FrameError::ProtocolViolation), "{name}");
            assert_eq!(
                scan(&bytes[..bytes.len().min(10)], MAX),
                FrameScan::Invalid(FrameError::ProtocolViolation),
                "{name}, incomplete"
            );
        }
        let endless = [0x82, 0xff, 0x80, 0, 0, 0, 0, 0, 0, 0];
        assert_eq!(scan(&endless, MAX), FrameScan::Invalid(FrameError::ProtocolViolation), "a size with its top bit set");
    }

    #[test]
    fn valid_opcodes_are_accepted() {
        for first in [0x00, 0x01, 0x02, 0x80, 0x81, 0x82, 0x88, 0x89, 0x8a] {
            assert_eq!(scan(&frame(first, 125, 0), MAX), FrameScan::Complete { prefix: 6, total: 131 }, "{first:#x}");
        }
    }

    #[test]
    fn an_oversize_frame_is_detected_from_its_header() {
        let bytes = frame(0x82, MAX as usize + 1, 8);
        assert_eq!(scan(&bytes[..10], MAX), FrameScan::Invalid(FrameError::TooLarge));
        assert_eq!(scan(&frame(0x82, MAX as usize, 8)[..10], MAX), FrameScan::Partial(FrameSize::Exactly(MAX as usize + 14)));
    }

    proptest! {
        #[test]
        fn every_prefix_of_a_frame_is_scanned_correctly(size in prop_oneof![0usize..200, 65_000usize..66_000], cut in 0usize..66_100) {
            let bytes = frame(0x82, size, size_width_of(size));
            let prefix = bytes.len() - size;
            let cut = cut.min(bytes.len() + 2);
            let stream = [&bytes[..], &[0x82, 0x80]].concat();
            match scan(&stream[..cut], MAX) {
                FrameScan::Complete { prefix: found, total } => {
                    prop_assert!(cut >= bytes.len());
                    prop_assert_eq!((found, total), (prefix, bytes.len()));
                    prop_assert_eq!(key_of(&stream[..found]), KEY);
                }
                FrameScan::Partial(FrameSize::Exactly(total)) => prop_assert!(cut < bytes.len() && total == bytes.len()),
                FrameScan::Partial(FrameSize::AtLeast(least)) => prop_assert!(cut < least && least <= prefix),
                FrameScan::Invalid(broken) => prop_assert!(false, "{broken:?}"),
            }
        }

        #[test]
        fn the_handshake_ends_at_the_empty_line(lines in prop::collection::vec("[ -~]{0,40}", 1..8), cut in 0usize..400) {
            let head = format!("GET / HTTP/1.1\r\n{}", lines.iter().filter(|line| !line.is_empty()).map(|line| format!("{line}\r\n")).collect::<String>());
            let whole = format!("{head}\r\n");
            let stream = format!("{whole}behind it");
            let cut = cut.min(stream.len());
            match scan_handshake(&stream.as_bytes()[..cut]) {
                FrameScan::Complete { prefix: 0, total } => prop_assert!(total == whole.len() && cut >= total),
                FrameScan::Partial(FrameSize::AtLeast(least)) => prop_assert!(cut < whole.len() && cut < least && least <= whole.len()),
                other => prop_assert!(false, "{other:?}"),
            }
        }
    }

    #[test]
    fn a_binary_or_oversize_handshake_is_rejected() {
        assert_eq!(scan_handshake(&[0x16, 3, 1]), FrameScan::Invalid(FrameError::Tls));
        assert_eq!(scan_handshake(b"\0\0\0\x12"), FrameScan::Invalid(FrameError::ProtocolViolation));
        let endless = [b"GET /".to_vec(), vec![b'a'; HANDSHAKE_SIZE_MAX]].concat();
        assert_eq!(scan_handshake(&endless), FrameScan::Invalid(FrameError::TooLarge));
        assert!(matches!(scan_handshake(&endless[..HANDSHAKE_SIZE_MAX - 1]), FrameScan::Partial(_)));
    }
}
