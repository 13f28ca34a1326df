use std::fmt;
use std::str::FromStr;

/// Trace note kind for an ack. The note's bytes are an `AckLine` as text.
pub const ACK_NOTE: u32 = 1;
/// Trace note kind for the name of a topic whose acks do not guarantee surviving a power loss (`durability=buffered`).
pub const BUFFERED_TOPIC_NOTE: u32 = 2;

/// An acknowledged batch, printed as `ack TOPIC PARTITION BASE LAST CRC`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AckLine {
    pub topic: String,
    pub partition: u32,
    pub base: u64,
    pub last: u64,
    pub crc: u32,
}

impl fmt::Display for AckLine {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { topic, partition, base, last, crc } = self;
        write!(f, "ack {topic} {partition} {base} {last} {crc}")
    }
}

impl FromStr for AckLine {
    type Err = String;

    fn from_str(line: &str) -> Result<Self, String> {
        let fields: Vec<&str> = line.trim_end_matches('\n').split(' ').collect();
        let parse = || match fields[..] {
            ["ack", topic, partition, base, last, crc] => Some(Self {
                topic: topic.to_owned(),
                partition: partition.parse().ok()?,
                base: base.parse().ok()?,
                last: last.parse().ok()?,
                crc: crc.parse().ok()?,
            }),
            _ => None,
        };
        parse().ok_or_else(|| format!("invalid ack line: {line:?}"))
    }
}
