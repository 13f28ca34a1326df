//! The part of RFC 6455 that a client needs if it trusts its server. Frames use a zero mask, which leaves the bytes
//! unchanged, so that masking does not add client work to the measurement. The server still does the unmasking.

pub enum Frame<'bytes> {
    Message(&'bytes [u8]),
    Ping(&'bytes [u8]),
    Pong,
    Close(u16),
}

/// Returns the first complete frame and its size, or `None` if more bytes are needed.
///
/// # Errors
/// Returns a message for a frame that this client does not support.
pub fn split(input: &[u8]) -> Result<Option<(Frame<'_>, usize)>, String> {
    let [first, second, ..] = *input else { return Ok(None) };
    let (at, size) = match second {
        126 if input.len() >= 4 => (4, usize::from(u16::from_be_bytes([input[2], input[3]]))),
        127 if input.len() >= 10 => (10, u64::from_be_bytes(input[2..10].try_into().expect("eight bytes")) as usize),
        126 | 127 => return Ok(None),
        small if small < 126 => (2, usize::from(small)),
        _ => return Err("the server sent a masked frame".to_owned()),
    };
    let Some(payload) = input.get(at..at + size) else { return Ok(None) };
    let parsed = match first {
        0x81 | 0x82 => Frame::Message(payload),
        0x89 => Frame::Ping(payload),
        0x8a => Frame::Pong,
        0x88 => Frame::Close(payload.first_chunk().map_or(1005, |code| u16::from_be_bytes(*code))),
        other => return Err(format!("unsupported frame with first byte {other:#x}")),
    };
    Ok(Some((parsed, at + size)))
}

pub const BINARY: u8 = 0x82;
pub const CLOSE: u8 = 0x88;
pub const PONG: u8 = 0x8a;

/// Appends the frame header for a payload of `size` bytes.
pub fn put_header(kind: u8, size: usize, output: &mut Vec<u8>) {
    output.push(kind);
    match size {
        0..126 => output.push(0x80 | size as u8),
        126..65536 => {
            output.push(0x80 | 126);
            output.extend((size as u16).to_be_bytes());
        }
        _ => {
            output.push(0x80 | 127);
            output.extend((size as u64).to_be_bytes());
        }
    }
    output.extend([0; 4]);
}

/// Each of the further `headers` ends in CRLF.
#[must_use]
pub fn upgrade(port: u16, path: &str, protocol: Option<&str>, headers: &str) -> Vec<u8> {
    let protocol = protocol.map_or(String::new(), |name| format!("Sec-WebSocket-Protocol: {name}\r\n"));
    format!(
        "GET {path} HTTP/1.1\r\nHost: 127.0.0.1:{port}\r\nUpgrade: websocket\r\nConnection: Upgrade\r\n\
         Sec-WebSocket-Key: dGhlIHNhbXBsZSBub25jZQ==\r\nSec-WebSocket-Version: 13\r\n{protocol}{headers}\r\n"
    )
    .into_bytes()
}

/// Returns the size of the upgrade response, or `None` if more bytes are needed.
///
/// # Errors
/// Returns the response if the upgrade was rejected.
pub fn upgraded(input: &[u8]) -> Result<Option<usize>, String> {
    let Some(size) = http_head_size(input) else { return Ok(None) };
    if input.starts_with(b"HTTP/1.1 101") {
        return Ok(Some(size));
    }
    Err(format!("the upgrade failed: {}", String::from_utf8_lossy(&input[..size]).lines().next().unwrap_or_default()))
}

/// Returns the size of an HTTP response's head, or `None` if it is incomplete.
#[must_use]
pub fn http_head_size(input: &[u8]) -> Option<usize> {
    input.windows(4).position(|bytes| bytes == b"\r\n\r\n").map(|at| at + 4)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_frame_is_returned_only_when_complete() {
        for size in [0, 125, 126, 65535, 65536] {
            let mut frame = Vec::new();
            put_header(BINARY, size, &mut frame);
            // Remove the mask to get a server frame.
            frame.truncate(frame.len() - 4);
            frame[1] &= 0x7f;
            frame.resize(frame.len() + size, 7);
            assert!(split(&frame[..frame.len() - 1]).unwrap().is_none(), "{size}");
            let Some((Frame::Message(payload), used)) = split(&frame).unwrap() else { panic!("{size}") };
            assert_eq!((payload.len(), used), (size, frame.len()));
        }
    }

    #[test]
    fn a_rejected_upgrade_is_an_error() {
        assert_eq!(upgraded(b"HTTP/1.1 101 S").unwrap(), None);
        assert_eq!(upgraded(b"HTTP/1.1 101 S\r\n\r\nrest").unwrap(), Some(18));
        assert!(upgraded(b"HTTP/1.1 403 F\r\n\r\n").unwrap_err().contains("403"));
    }
}
