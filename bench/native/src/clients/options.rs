use super::publication::Publication;
use std::fs;

/// The wire protocol that carries the records.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Protocol {
    Millrace,
    Nats,
    Centrifugo,
    /// Centrifugo's HTTP API, for publishing only.
    CentrifugoApi,
}

impl Protocol {
    /// Returns the protocol that publishers use, which for most servers is that of the subscribers.
    #[must_use]
    pub fn publisher_protocol(self) -> Self {
        match self {
            Self::Centrifugo => Self::CentrifugoApi,
            other => other,
        }
    }
}

pub struct Options {
    pub port: u16,
    pub protocol: Protocol,
    pub path: String,
    pub subprotocol: Option<String>,
    pub subscribers: usize,
    pub publishers: usize,
    /// Credit is returned after this many bytes of batches have been read.
    pub credit_size: u64,
    /// The size of each record, for the protocols that have no batches.
    pub record_size: usize,
    pub subscriber: Handshake,
    pub publisher: Handshake,
    /// The request to publish, or `None` to only subscribe.
    pub publication: Option<Publication>,
}

/// The messages that a new connection sends, and the number of responses that it waits for.
#[derive(Clone, Default)]
pub struct Handshake {
    pub messages: Vec<Vec<u8>>,
    pub responses: u64,
}

impl Options {
    /// # Errors
    /// Returns a message if an option is invalid or a file cannot be read.
    pub fn parse(args: &[String]) -> Result<Self, String> {
        let mut options = Self {
            port: 0,
            protocol: Protocol::Millrace,
            path: "/".to_owned(),
            subprotocol: None,
            subscribers: 0,
            publishers: 1,
            credit_size: u64::MAX,
            record_size: usize::MAX,
            subscriber: Handshake::default(),
            publisher: Handshake::default(),
            publication: None,
        };
        let mut publication = None;
        let (mut stamp_at, mut batch_at) = (None, None);
        let mut args = args.iter();
        while let Some(arg) = args.next() {
            let mut value = || args.next().map(String::as_str).ok_or_else(|| format!("{arg} requires a value"));
            match arg.as_str() {
                "--port" => options.port = number(value()?)?,
                "--protocol" => options.protocol = protocol(value()?)?,
                "--path" => options.path = value()?.to_owned(),
                "--subprotocol" => options.subprotocol = Some(value()?.to_owned()),
                "--subscribers" => options.subscribers = number(value()?)?,
                "--publishers" => options.publishers = number(value()?)?,
                "--credit-size" => options.credit_size = number(value()?)?,
                "--record-size" => options.record_size = number(value()?)?,
                "--subscriber-handshake" => options.subscriber.messages = messages(&read(value()?)?)?,
                "--subscriber-responses" => options.subscriber.responses = number(value()?)?,
                "--publisher-handshake" => options.publisher.messages = messages(&read(value()?)?)?,
                "--publisher-responses" => options.publisher.responses = number(value()?)?,
                "--publication" => publication = Some(read(value()?)?),
                "--stamp-at" => stamp_at = Some(number(value()?)?),
                "--batch-at" => batch_at = Some(number(value()?)?),
                _ => return Err(format!("unknown option {arg}")),
            }
        }
        if options.publishers == 0 {
            return Err("--publishers must be at least 1".to_owned());
        }
        options.publication = publication.map(|bytes| Publication::new(bytes, stamp_at, batch_at)).transpose()?;
        Ok(options)
    }
}

fn read(path: &str) -> Result<Vec<u8>, String> {
    fs::read(path).map_err(|error| format!("{path}: {error}"))
}

fn number<T: std::str::FromStr>(text: &str) -> Result<T, String> {
    text.parse().map_err(|_| format!("{text} is not a valid number"))
}

fn protocol(name: &str) -> Result<Protocol, String> {
    match name {
        "millrace" => Ok(Protocol::Millrace),
        "nats" => Ok(Protocol::Nats),
        "centrifugo" => Ok(Protocol::Centrifugo),
        _ => Err(format!("unknown protocol {name}: expected millrace, nats or centrifugo")),
    }
}

/// Splits a file into messages, each prefixed with its size as a little-endian `u32`.
fn messages(bytes: &[u8]) -> Result<Vec<Vec<u8>>, String> {
    let mut rest = bytes;
    let mut messages = Vec::new();
    while let Some((size, remainder)) = rest.split_first_chunk::<4>() {
        let Some((message, remainder)) = remainder.split_at_checked(u32::from_le_bytes(*size) as usize) else {
            return Err("truncated message file".to_owned());
        };
        messages.push(message.to_vec());
        rest = remainder;
    }
    Ok(messages)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn splits_length_prefixed_messages() {
        assert_eq!(messages(&[1, 0, 0, 0, 7, 2, 0, 0, 0, 8, 9]), Ok(vec![vec![7], vec![8, 9]]));
        assert!(messages(&[2, 0, 0, 0, 7]).is_err());
    }

    #[test]
    fn rejects_unknown_options_and_invalid_values() {
        let args = |text: &str| text.split(' ').map(str::to_owned).collect::<Vec<_>>();
        assert!(Options::parse(&args("--port 9080 --protocol nats")).is_ok());
        for text in ["--port x", "--port", "--protocol mqtt", "--fast"] {
            assert!(Options::parse(&args(text)).is_err(), "{text}");
        }
    }
}
