//! Scouts over the simulated disk: whatever happens to their errands, their readers get the log as it is, and nobody waits for ever.
//! What is lent because of them is in test/node/lent-segments.test.ts.

use super::bed::{contents_of, id, Answer, Bed};
use crate::io::sim::{Fault, FaultPlan, OpKind};
use crate::io::IoError;
use crate::log::config::LogConfig;
use crate::simulation::rig::{small_config, small_log};
use crate::store::{Control, ReadError, StoreConfig};

const COUNT: u64 = 100;
/// Two batches.
const READ: usize = 5000;
const STRIDE: u64 = 16 << 10;

/// Two segments of each partition, which nobody has read.
fn cold(seed: u64, partitions: u8) -> Bed {
    let mut bed = Bed::with_config(seed, StoreConfig { scout_stride: STRIDE, open_files_max: 16, ..small_config() });
    for number in 1..=partitions {
        bed.create(id(number), LogConfig { segment_size_max: 128 << 10, ..small_log() });
        bed.append_each(id(number), 0..COUNT, 2000);
    }
    bed.reopen_after_close();
    bed
}

/// The offset behind what it got.
fn read_on(bed: &mut Bed, number: u8, offset: u64) -> Result<u64, ReadError> {
    let ticket = bed.ask_read(id(number), offset, u64::MAX, READ);
    let Answer::Read(read) = bed.answer(ticket) else { panic!("not read") };
    let contents = contents_of(&read?);
    let next = offset + contents.len() as u64;
    assert!(next > offset && contents.into_iter().eq(offset..next));
    Ok(next)
}

/// Where a reader from the beginning ends, and why.
fn read_through(bed: &mut Bed) -> (u64, Option<ReadError>) {
    let mut offset = 0;
    while offset < COUNT {
        match read_on(bed, 1, offset) {
            Ok(next) => offset = next,
            Err(error) => return (offset, Some(error)),
        }
        bed.settle();
    }
    (offset, None)
}

fn scouted(bed: &mut Bed) -> u64 {
    bed.store().counters.scouted_bytes
}

#[test]
fn who_reads_on_has_nearly_all_checked_ahead_and_who_jumps_nothing() {
    let mut bed = cold(1, 1);
    for offset in [50, 10, 90, 30, 70, 20] {
        read_on(&mut bed, 1, offset).expect("whole");
    }
    bed.settle();
    assert_eq!(scouted(&mut bed), 0);
    let mut bed = cold(1, 1);
    assert_eq!(read_through(&mut bed), (COUNT, None));
    let once = scouted(&mut bed);
    assert!((COUNT * 1700..COUNT * 2100).contains(&once), "{once}");
    assert_eq!(read_through(&mut bed), (COUNT, None));
    assert!(scouted(&mut bed) < once + STRIDE, "what is known is not checked again");
}

#[test]
fn it_stops_before_damage_and_its_reader_is_told_where_that_is() {
    let mut bed = cold(1, 1);
    let size = bed.batches(id(1))[0].1.len() as u64;
    bed.reopen_after_close();
    let path = bed.paths().log(&id(1), 0);
    bed.disk.flip_bit(&path, 30 * size + 500, 3);
    assert_eq!(read_through(&mut bed), (30, Some(ReadError::Corrupt { offset: 30, segment: 0, position: 30 * size })));
    assert_eq!(scouted(&mut bed), (30 - 4) * size);
}

#[test]
fn a_block_that_the_device_does_not_give_is_an_error_of_its_reader_alone() {
    let mut bed = cold(1, 1);
    bed.disk.set_faults(FaultPlan::new().bad_block("00000000000000000000.log", 64 << 10));
    let (offset, error) = read_through(&mut bed);
    assert!((24..32).contains(&offset) && error == Some(ReadError::Io(IoError::MEDIA)), "{offset}: {error:?}");
    assert!(bed.fenced.is_none() && scouted(&mut bed) <= 64 << 10);
}

#[test]
fn errands_that_end_early_or_late_cost_no_reader_anything() {
    for seed in 0..10 {
        let mut bed = cold(seed, 1);
        let faults = FaultPlan::new().chance(OpKind::Read, ".log", 0.3, Fault::Short);
        bed.disk.set_faults(faults.chance(OpKind::Read, ".log", 0.3, Fault::Late));
        assert_eq!(read_through(&mut bed), (COUNT, None), "seed {seed}");
    }
}

/// Of five, three stand in line.
#[test]
fn whoever_waits_for_one_is_told_when_it_is_back_whatever_is_done_to_its_partition() {
    let controls = [Control::Truncate { to: 6 }, Control::Reset { to: 500 }, Control::LogStart { to: 90 }, Control::Delete];
    for (control, seed) in controls.into_iter().cycle().zip(0..24) {
        let mut bed = cold(seed, 5);
        (1..=5).for_each(|number| assert_eq!(read_on(&mut bed, number, 0), Ok(2)));
        let reads: Vec<u64> = (1..=5).map(|number| bed.ask_read(id(number), 2, u64::MAX, READ)).collect();
        let mut waits = Vec::new();
        for (read, number) in reads.into_iter().zip(1..) {
            bed.answer(read);
            let (handle, ticket) = (bed.handle(id(number)), 1_000_000 + u64::from(number));
            waits.extend(bed.store().await_scout(handle, ticket, 4).then_some(ticket));
        }
        let change = if matches!(control, Control::Delete) { bed.ask_delete(id(5)) } else { bed.ask_control(id(5), control) };
        assert_eq!(bed.answer(change), Answer::Done, "seed {seed}");
        assert!(!waits.is_empty(), "seed {seed}");
        waits.into_iter().for_each(|ticket| assert_eq!(bed.answer(ticket), Answer::Read(Ok(Vec::new())), "seed {seed}"));
        bed.checkpoint();
        bed.close();
    }
}
