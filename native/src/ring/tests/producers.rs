//! Several producers on one ring.

use super::{CAPACITY, fill, free_all, put, take};
use crate::io::Doorbell;
use crate::ring::{OwnedRing, RingReader, RingWriter};
use std::sync::Arc;

fn doorbell() -> Arc<Doorbell> {
    Arc::new(Doorbell::new().unwrap())
}

fn ring<const N: usize>() -> ([RingWriter; N], [Arc<Doorbell>; N], RingReader) {
    let (writer, reader) = OwnedRing::new(CAPACITY, 0).unwrap().split();
    let bells = [(); N].map(|()| doorbell());
    let reader = bells.iter().cloned().fold(reader, RingReader::with_doorbell);
    (std::array::from_fn(|index| writer.clone().for_producer(index)), bells, reader)
}

/// Returns the number of slots that fitted.
fn put_until_blocked(writer: &mut RingWriter, size: usize) -> usize {
    std::iter::from_fn(|| writer.claim(size).ok().map(|claim| writer.publish(claim, 0, 0, 0))).count()
}

#[test]
fn aborting_the_oldest_claim_wakes_the_consumer_for_the_slots_of_others() {
    let ([mut first, mut second], _, mut reader) = ring();
    let claim = first.claim(10).unwrap();
    assert!(reader.before_sleep() && !put(&mut second, 10, 7));
    assert_eq!(take(&mut reader), None);
    assert!(first.abort(claim));
    assert_eq!(take(&mut reader), Some(7));
}

#[test]
fn a_producer_that_always_comes_first_starves_neither_small_nor_large_claims() {
    let (mut writers, _, mut reader) = ring::<3>();
    let (sizes, mut totals) = ([1000, 100, CAPACITY / 4], [0; 3]);
    for _ in 0..10_000 {
        (0..3).for_each(|index| totals[index] += sizes[index] * put_until_blocked(&mut writers[index], sizes[index]));
        reader.next();
        free_all(&mut reader);
    }
    assert!(totals.iter().all(|total| *total > totals[0] / 4), "{totals:?}");
}

#[test]
fn a_producer_that_never_returns_holds_up_only_its_reservation() {
    let ([mut stalled, mut other], bells, mut reader) = ring();
    put_until_blocked(&mut stalled, 992);
    assert_eq!(put_until_blocked(&mut other, 992), 0);
    for _ in 0..3 {
        while reader.next().is_some() {}
        free_all(&mut reader);
        assert!(bells[1].acknowledge());
        assert_eq!(put_until_blocked(&mut other, 992), 62);
    }
}

#[test]
fn eight_threads_lose_no_slot_and_no_wake_up_and_each_keeps_its_order() {
    const SLOTS: u64 = 3000;
    let ((writers, bells, mut reader), consumer) = (ring::<8>(), doorbell());
    let sleep_on = |bell: &Doorbell| assert!(bell.event().wait(20_000) && bell.acknowledge(), "a wake-up was lost");
    std::thread::scope(|scope| {
        for ((writer, bell), index) in writers.into_iter().zip(&bells).zip(0..) {
            let mut writer = writer.with_doorbell(Arc::clone(&consumer));
            scope.spawn(move || {
                for id in index * SLOTS..(index + 1) * SLOTS {
                    let size = id as usize * 7919 % if id % 13 == 0 { CAPACITY / 4 } else { 900 };
                    let claim =
                        std::iter::repeat_with(|| writer.claim(size).map_err(|_| sleep_on(bell))).flatten().next().unwrap();
                    if id % 5 == 0 {
                        std::thread::yield_now();
                        writer.stop_waiting();
                    }
                    fill(&claim, id);
                    writer.publish(claim, 0, 0, id);
                }
                writer.stop_waiting();
            });
        }
        let mut counts = [0; 8];
        while counts != [SLOTS; 8] {
            if reader.before_sleep() {
                sleep_on(&consumer);
                reader.after_wake();
            }
            while let Some(id) = take(&mut reader) {
                assert_eq!(id % SLOTS, counts[(id / SLOTS) as usize]);
                counts[(id / SLOTS) as usize] += 1;
            }
            free_all(&mut reader);
        }
    });
}
