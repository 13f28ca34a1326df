//! Client-side parser for the NATS text protocol.

pub enum Frame<'bytes> {
    /// The subscription id and the payload.
    Message(u32, &'bytes [u8]),
    Ping,
    Pong,
    Other,
}

/// Returns the first complete frame and its size, or `None` if more bytes are needed.
///
/// # Errors
/// Returns the server's error line, or a message if the line is malformed.
pub fn split(input: &[u8]) -> Result<Option<(Frame<'_>, usize)>, String> {
    let Some(at) = input.iter().position(|byte| *byte == b'\n') else { return Ok(None) };
    let line = std::str::from_utf8(&input[..at]).map_err(|error| error.to_string())?.trim_end();
    let size = at + 1;
    let mut fields = line.split_ascii_whitespace();
    match fields.next() {
        Some("MSG") => {
            let fields: Vec<&str> = fields.collect();
            let numbers =
                fields.get(1).zip(fields.last()).and_then(|(id, size)| Some((id.parse().ok()?, size.parse::<usize>().ok()?)));
            let Some((id, payload_size)) = numbers else { return Err(format!("cannot parse the line: {line}")) };
            let total_size = size + payload_size + 2;
            Ok(input.get(size..total_size).map(|rest| (Frame::Message(id, &rest[..payload_size]), total_size)))
        }
        Some("PING") => Ok(Some((Frame::Ping, size))),
        Some("PONG") => Ok(Some((Frame::Pong, size))),
        Some("-ERR") => Err(line.to_owned()),
        _ => Ok(Some((Frame::Other, size))),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_message_is_returned_only_when_complete() {
        let bytes = b"MSG bench 1 reply.to 3\r\nabc\r\nPONG\r\n";
        assert!(split(&bytes[..28]).unwrap().is_none());
        let Some((Frame::Message(1, b"abc"), used)) = split(bytes).unwrap() else { panic!() };
        assert!(matches!(split(&bytes[used..]).unwrap(), Some((Frame::Pong, 6))));
        assert!(split(b"-ERR 'no'\r\n").is_err());
    }
}
