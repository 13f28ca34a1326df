use super::{fill, free_all, CAPACITY};
use crate::ring::{ClaimError, InternalWriter, WriterKind};

fn put(writer: &mut InternalWriter, kind: WriterKind, size: usize) -> Result<(), ClaimError> {
    let claim = writer.claim(kind, size)?;
    fill(&claim, 0);
    writer.publish(claim, 0, 0, 0);
    Ok(())
}

#[test]
fn followers_never_starve_a_coordinator_at_any_ring_position() {
    let (mut writer, mut reader, _leases) = InternalWriter::new(CAPACITY, 0).unwrap();
    let size = writer.coordinator_size_max();
    for step in 0..2000 {
        while put(&mut writer, WriterKind::Follower, 700 + step % 5000).is_ok() {}
        assert_eq!(put(&mut writer, WriterKind::Coordinator, size), Ok(()), "step {step}");
        while reader.next().is_some() {}
        free_all(&mut reader);
    }
}

#[test]
fn only_coordinators_can_use_the_reserve() {
    let (mut writer, _reader, _leases) = InternalWriter::new(CAPACITY, 0).unwrap();
    let mut count = 0;
    while put(&mut writer, WriterKind::Follower, 992).is_ok() {
        count += 1;
    }
    assert_eq!(count, 56, "followers can fill seven eighths of the ring");
    for _ in 0..8 {
        put(&mut writer, WriterKind::Coordinator, 992).unwrap();
    }
    assert_eq!(put(&mut writer, WriterKind::Coordinator, 0), Err(ClaimError::WouldBlock));
}

#[test]
fn largest_payload_fits_an_empty_ring_for_both_writer_kinds() {
    let (mut writer, mut reader, _leases) = InternalWriter::new(CAPACITY, 0).unwrap();
    let size_max = writer.size_max();
    for kind in [WriterKind::Follower, WriterKind::Coordinator] {
        for _ in 0..7 {
            put(&mut writer, kind, size_max).unwrap();
            while reader.next().is_some() {}
            free_all(&mut reader);
        }
        assert_eq!(put(&mut writer, kind, size_max + 1), Err(ClaimError::TooLarge));
    }
}

#[test]
fn an_aborted_follower_claim_is_skipped() {
    let (mut writer, mut reader, _leases) = InternalWriter::new(CAPACITY, 0).unwrap();
    let claim = writer.claim(WriterKind::Follower, 100).unwrap();
    writer.abort(claim);
    assert!(reader.next().is_none());
    assert_eq!(reader.read_position(), 160);
}
