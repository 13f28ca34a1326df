//! Centrifugo's protocols: protobuf over WebSocket for subscribers, and the HTTP API for publishers.

use super::protobuf::{Fields, bytes_of};
use super::websocket::http_head_size;

pub enum Reply<'bytes> {
    Record(&'bytes [u8]),
    Response,
}

const ERROR: u64 = 2;
const PUSH: u64 = 4;
const PUBLICATION: u64 = 4;
const DATA: u64 = 4;

/// Calls the callback for each reply in a message, which may contain several.
///
/// # Errors
/// Returns a message for an error or a malformed reply, which aborts the measurement.
pub fn read<'bytes>(message: &'bytes [u8], mut on_reply: impl FnMut(Reply<'bytes>)) -> Result<(), String> {
    let mut replies = Fields(message);
    while !replies.0.is_empty() {
        on_reply(read_reply(replies.length_delimited().ok_or("truncated reply")?)?);
    }
    Ok(())
}

fn read_reply(reply: &[u8]) -> Result<Reply<'_>, String> {
    if let Some(error) = bytes_of(reply, ERROR) {
        return Err(format!("the server returned an error: {}", String::from_utf8_lossy(error)));
    }
    let Some(push) = bytes_of(reply, PUSH) else { return Ok(Reply::Response) };
    let record = bytes_of(push, PUBLICATION).and_then(|publication| bytes_of(publication, DATA));
    record.map(Reply::Record).ok_or_else(|| "a push without a record".to_owned())
}

/// Returns the size of the first complete HTTP response, or `None` if more bytes are needed.
///
/// # Errors
/// Returns the response body if the request was rejected.
pub fn split_response(input: &[u8]) -> Result<Option<usize>, String> {
    let Some(head) = http_head_size(input) else { return Ok(None) };
    let text = String::from_utf8_lossy(&input[..head]);
    let size = text.lines().find_map(|line| line.strip_prefix("Content-Length: ")?.parse::<usize>().ok());
    let end = head + size.ok_or_else(|| format!("cannot parse the response: {text}"))?;
    let Some(body) = input.get(head..end) else { return Ok(None) };
    let body = String::from_utf8_lossy(body);
    if !text.starts_with("HTTP/1.1 200") || body.contains("\"error\"") {
        return Err(format!("a request was rejected: {body}"));
    }
    Ok(Some(end))
}

/// Base64 length of the 8-byte timestamp at the start of a record plus the zero byte after it.
pub const BASE64_TIMESTAMP_SIZE: usize = 12;

#[must_use]
pub fn base64_of(stamp: [u8; 8]) -> [u8; BASE64_TIMESTAMP_SIZE] {
    const ALPHABET: &[u8; 64] = b"ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789+/";
    let bits = u128::from(u64::from_be_bytes(stamp)) << 8;
    std::array::from_fn(|index| ALPHABET[(bits >> (6 * (BASE64_TIMESTAMP_SIZE - 1 - index)) & 63) as usize])
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parses_records_and_responses_and_rejects_errors() {
        // { push { channel "t", pub { data "ab" } } } and { id 2, subscribe {} }, each length-prefixed.
        let message = *b"\x0b\x22\x09\x12\x01t\x22\x04\x22\x02ab\x04\x08\x02\x32\x00";
        let mut replies = Vec::new();
        read(&message, |reply| replies.push(reply)).unwrap();
        assert!(matches!(replies.as_slice(), [Reply::Record(b"ab"), Reply::Response]));
        assert!(read(&message[..9], |_| ()).is_err());
        assert!(read(b"\x04\x08\x02\x12\x00", |_| ()).is_err());
    }

    #[test]
    fn a_response_is_returned_only_when_complete() {
        let response = b"HTTP/1.1 200 OK\r\nContent-Length: 13\r\n\r\n{\"result\":{}}HTTP";
        assert_eq!((split_response(&response[..30]), split_response(&response[..50])), (Ok(None), Ok(None)));
        assert_eq!(split_response(response), Ok(Some(response.len() - 4)));
        assert!(split_response(b"HTTP/1.1 200 OK\r\nContent-Length: 12\r\n\r\n{\"error\":{}}").is_err());
        assert!(split_response(b"HTTP/1.1 404 Not Found\r\nContent-Length: 0\r\n\r\n").is_err());
    }

    #[test]
    fn a_timestamp_is_encoded_as_base64() {
        assert_eq!(base64_of(*b"millrace"), *b"bWlsbHJhY2UA");
    }
}
