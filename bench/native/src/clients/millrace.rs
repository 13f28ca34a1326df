//! The subset of the WebSocket protocol (docs/reference/websocket-protocol.md) that a subscriber and a publisher need, parsed in
//! place.

use super::protobuf::{Fields, Value, bytes_of, put_varint};

pub enum Message<'bytes> {
    /// Record batches in their stored form.
    Push(&'bytes [u8]),
    Response,
}

const ERROR: u64 = 2;
const PRODUCE: u64 = 10;
const PUSH: u64 = 25;
const EVENT_FIELDS: [u64; 2] = [5, 26];
const BATCHES: u64 = 15;

/// # Errors
/// Returns a message for an error, an event or a goodbye, any of which aborts the measurement.
pub fn read(message: &[u8]) -> Result<Message<'_>, String> {
    for field in Fields(message) {
        match field {
            (PUSH, Value::Bytes(push)) => return Ok(Message::Push(batches_of(push)?)),
            (ERROR, Value::Bytes(error)) => {
                return Err(format!("the server returned an error: {}", String::from_utf8_lossy(error)));
            }
            (PRODUCE, Value::Bytes(reply)) => check_produce_reply(reply)?,
            (number, _) if EVENT_FIELDS.contains(&number) => {
                return Err(format!("the server sent an unexpected event, field {number}"));
            }
            _ => {}
        }
    }
    Ok(Message::Response)
}

fn batches_of(push: &[u8]) -> Result<&[u8], String> {
    bytes_of(push, BATCHES).ok_or_else(|| "a push without batches".to_owned())
}

fn check_produce_reply(reply: &[u8]) -> Result<(), String> {
    for field in Fields(reply) {
        let (1, Value::Bytes(result)) = field else { continue };
        if let Some((1, Value::Bytes(error))) = Fields(result).next() {
            return Err(format!("a batch was rejected: {}", String::from_utf8_lossy(error)));
        }
    }
    Ok(())
}

/// Encodes a credit message for subscription 1.
#[must_use]
pub fn credit(size: u64) -> Vec<u8> {
    let mut body = vec![0x08, 1, 0x10];
    put_varint(size, &mut body);
    let mut message = vec![0xb2, 0x01, body.len() as u8];
    message.extend(body);
    message
}

/// Encodes the request id as a separate field, which can be prepended to a message that was encoded without one.
pub fn put_request_id(id: u32, output: &mut Vec<u8>) {
    output.push(0x08);
    put_varint(u64::from(id), output);
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parses_pushes_and_responses_and_rejects_errors() {
        // push { partition 0, base_offset 300, batches "ab" }
        let push = [0xca, 0x01, 7, 0x18, 0xac, 0x02, 0x7a, 2, b'a', b'b'];
        assert!(matches!(read(&push), Ok(Message::Push(b"ab"))));
        assert!(matches!(read(&[0x08, 1, 0x1a, 0]), Ok(Message::Response)));
        assert!(read(&[0x08, 1, 0x12, 0]).is_err());
        // produce { results { base_offset 5 } }, then { results { error {} } }
        assert!(read(&[0x08, 1, 0x52, 4, 0x0a, 2, 0x10, 5]).is_ok());
        assert!(read(&[0x08, 1, 0x52, 4, 0x0a, 2, 0x0a, 0]).is_err());
    }

    #[test]
    fn encodes_a_credit_message() {
        assert_eq!(credit(300), [0xb2, 0x01, 5, 0x08, 1, 0x10, 0xac, 0x02]);
    }
}
