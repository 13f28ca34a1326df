mod leases;
mod memory;
mod model;
mod producers;
mod single_thread;
mod threads;

use super::{Claim, RingReader, RingWriter};

const CAPACITY: usize = 64 << 10;

/// Fills a claim with a pattern derived from the request id, so that reading the wrong slot is detected.
fn fill(claim: &Claim, request_id: u64) {
    claim.write(&pattern(claim.size(), request_id));
}

fn pattern(size: usize, request_id: u64) -> Vec<u8> {
    let period: Vec<u8> =
        (0..size.min(256) as u64).map(|index| (index * 31).wrapping_add(request_id.wrapping_mul(7)) as u8).collect();
    period.repeat(size.div_ceil(256))[..size].to_vec()
}

fn put(writer: &mut RingWriter, size: usize, request_id: u64) -> bool {
    let claim = writer.claim(size).expect("space");
    fill(&claim, request_id);
    writer.publish(claim, 0, 0, request_id)
}

fn take(reader: &mut RingReader) -> Option<u64> {
    let slot = reader.next()?;
    assert_eq!(slot.payload.bytes(), pattern(slot.payload.size(), slot.request_id));
    Some(slot.request_id)
}

fn free_all(reader: &mut RingReader) {
    reader.advance_floor(reader.read_position());
}
