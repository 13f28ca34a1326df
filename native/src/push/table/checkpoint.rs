//! Encodes checkpoints. A *table* keeps a client's copy of the latest record of some keys (its *selection*) up to date. Without a
//! *checkpoint*, a client that reconnects would have to load all those records again.
//!
//! The client may reconnect to another node, which numbers its changes differently, so a checkpoint has offsets. Given offsets
//! 702 and 216 for two partitions, a node sends only the records at or after those. That is correct only for the same selection,
//! and for logs that have lost no records. A checkpoint therefore starts with an 8-byte fingerprint of both. One varint for each
//! partition follows.
//!
//! A checkpoint is not signed. It cannot widen the selection, so a client that forges one only misleads itself.

use crate::protocol::records::varint::{take_varlong, write_varint};
use crate::storage::types::Offset;
use siphasher::sip::SipHasher13;

/// Hashes the name of a selection together with `logs`, which changes whenever a partition may have lost committed records.
#[must_use]
pub fn fingerprint(logs: u64, selection: &str) -> u64 {
    SipHasher13::new_with_keys(logs, 0).hash(selection.as_bytes())
}

#[must_use]
pub fn encode(fingerprint: u64, offsets: &[Offset]) -> Vec<u8> {
    let mut bytes = fingerprint.to_le_bytes().to_vec();
    offsets.iter().for_each(|offset| write_varint(&mut bytes, offset.signed()));
    bytes
}

/// Returns `None` if the checkpoint is malformed, has another fingerprint, or is beyond any of these ends.
pub fn decode(bytes: &[u8], fingerprint: u64, ends: impl Iterator<Item = Offset>) -> Option<Vec<Offset>> {
    let (mut rest, mut offsets) = (bytes.strip_prefix(&fingerprint.to_le_bytes())?, Vec::new());
    for end in ends {
        let offset = if rest.is_empty() { 0 } else { take_varlong(&mut rest).ok()? };
        offsets.push(u64::try_from(offset).ok().map(Offset).filter(|offset| *offset <= end)?);
    }
    rest.is_empty().then_some(offsets)
}
