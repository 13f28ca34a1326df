//! Transaction markers: control batches whose single record ends a producer's transaction in one partition.
//!
//! ```text
//!   key     version i16 · type i16: 0 abort, 1 commit
//!   value   version i16 · coordinator epoch i32
//! ```

use super::batch::{Attributes, BatchHeader, HEADER_SIZE};
use super::build::{BatchBuilder, NewRecord};
use super::varint::{take_varint, take_varlong};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Marker {
    pub is_commit: bool,
    pub coordinator_epoch: i32,
}

impl Marker {
    /// Returns `None` for data, for other kinds of control batch, and for a marker that compaction has emptied.
    #[must_use]
    pub fn parse(batch: &[u8]) -> Option<Self> {
        Self::of(&BatchHeader::parse(batch).ok()?, batch)
    }

    /// Like `parse`, for a batch whose header is already parsed.
    #[must_use]
    pub fn of(header: &BatchHeader, batch: &[u8]) -> Option<Self> {
        if !header.attributes.is_control() || header.attributes.is_compressed() || header.records_count == 0 {
            return None;
        }
        let mut record = batch.get(HEADER_SIZE..header.size as usize)?;
        // Skip the record's length, attributes, timestamp delta and offset delta.
        take_varint(&mut record).ok()?;
        record = record.get(1..)?;
        take_varlong(&mut record).ok()?;
        take_varint(&mut record).ok()?;
        let (key, value) = (take_sized(&mut record)?, take_sized(&mut record)?);
        let is_commit = match key.get(2..4)? {
            [0, 0] => false,
            [0, 1] => true,
            _ => return None,
        };
        Some(Self { is_commit, coordinator_epoch: i32::from_be_bytes(value.get(2..6)?.try_into().ok()?) })
    }

    /// Builds the marker's batch.
    #[must_use]
    pub fn encode(self, producer_id: i64, producer_epoch: i16, timestamp: i64) -> Vec<u8> {
        let key = [0, 0, 0, u8::from(self.is_commit)];
        let value = [&[0, 0][..], &self.coordinator_epoch.to_be_bytes()].concat();
        BatchBuilder::new()
            .producer(producer_id, producer_epoch, -1)
            .attributes(Attributes::TRANSACTIONAL | Attributes::CONTROL)
            .record(&NewRecord { timestamp, key: Some(&key), value: Some(&value), headers: &[] })
            .finish()
    }
}

fn take_sized<'a>(bytes: &mut &'a [u8]) -> Option<&'a [u8]> {
    let size = usize::try_from(take_varint(bytes).ok()?).ok()?;
    bytes.split_off(..size)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_marker_has_kafkas_layout_and_round_trips() {
        for is_commit in [false, true] {
            let marker = Marker { is_commit, coordinator_epoch: 0x0102_0304 };
            let batch = marker.encode(7, 3, 1000);
            assert_eq!(batch[HEADER_SIZE..], [32, 0, 0, 0, 8, 0, 0, 0, u8::from(is_commit), 12, 0, 0, 1, 2, 3, 4, 0]);
            assert_eq!(Marker::parse(&batch), Some(marker));
            assert!((0..batch.len()).all(|size| Marker::parse(&batch[..size]).is_none()));
        }
    }

    #[test]
    fn data_and_other_control_records_are_not_markers() {
        let batch = |attributes, kind| {
            let record = NewRecord { timestamp: 0, key: Some(&[0, 0, 0, kind]), value: Some(&[0; 6]), headers: &[] };
            BatchBuilder::new().producer(7, 0, 0).attributes(attributes).record(&record).finish()
        };
        assert_eq!(Marker::parse(&batch(Attributes::TRANSACTIONAL, 1)), None);
        assert_eq!(Marker::parse(&batch(Attributes::CONTROL, 2)), None);
    }
}
