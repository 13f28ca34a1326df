//! Parser for the Redis replies that a client receives when it only appends to a stream.

/// Returns the size of the first complete reply, or `None` if more bytes are needed.
///
/// # Errors
/// Returns the server's error line, or a message if the reply is malformed.
pub fn split(input: &[u8]) -> Result<Option<usize>, String> {
    let Some(at) = input.windows(2).position(|bytes| bytes == b"\r\n") else { return Ok(None) };
    let line = String::from_utf8_lossy(&input[..at]);
    let size = match input[0] {
        b'+' | b':' => at + 2,
        // A bulk string containing the entry id.
        b'$' => at + 2 + line[1..].parse::<usize>().map_err(|_| format!("cannot parse the reply: {line}"))? + 2,
        _ => return Err(line.into_owned()),
    };
    Ok((input.len() >= size).then_some(size))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_reply_is_returned_only_when_complete() {
        let bytes = b"$4\r\n17-0\r\n+PONG\r\n";
        assert_eq!((split(&bytes[..9]), split(bytes), split(&bytes[10..])), (Ok(None), Ok(Some(10)), Ok(Some(7))));
        assert!(split(b"-ERR no\r\n").is_err());
    }
}
