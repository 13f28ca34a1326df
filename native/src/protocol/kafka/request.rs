//! Request and response headers. In this module a frame starts after its four-byte size prefix.
//!
//! ```text
//!   request    key i16 · version i16 · correlation id i32 · client id, whose length is never compact
//!              · tagged fields, if flexible
//!   response   correlation id i32 · tagged fields, if flexible
//! ```

use super::reader::Reader;
use std::ops::RangeInclusive;

/// A Kafka API's key and supported versions, matching its definition in `packages/protocol/src/kafka/schema`.
pub struct Api {
    pub key: i16,
    pub versions: RangeInclusive<i16>,
    /// The first version with compact lengths and tagged fields.
    pub flexible_from: i16,
}

pub const PRODUCE: Api = Api { key: 0, versions: 3..=13, flexible_from: 9 };
pub const FETCH: Api = Api { key: 1, versions: 4..=18, flexible_from: 12 };

/// Returns the API key and version of any request, which determine where it is routed. `None` if the frame is too short.
#[must_use]
pub fn api_of(frame: &[u8]) -> Option<(i16, i16)> {
    let &[key_high, key_low, version_high, version_low, ..] = frame else { return None };
    Some((i16::from_be_bytes([key_high, key_low]), i16::from_be_bytes([version_high, version_low])))
}

pub(super) struct Header {
    pub version: i16,
    pub correlation_id: i32,
}

impl Api {
    /// Decodes the header and returns it with a reader positioned at the body. `None` for another API key or an unsupported
    /// version.
    pub(super) fn open<'frame>(&self, frame: &'frame [u8]) -> Option<(Header, Reader<'frame>)> {
        let (key, version) = api_of(frame)?;
        if key != self.key || !self.versions.contains(&version) {
            return None;
        }
        let mut reader = Reader::new(frame, self.is_flexible(version));
        reader.take(4)?;
        let correlation_id = reader.i32()?;
        reader.client_id()?;
        reader.skip_tagged()?;
        Some((Header { version, correlation_id }, reader))
    }

    pub(super) fn is_flexible(&self, version: i16) -> bool {
        version >= self.flexible_from
    }
}
