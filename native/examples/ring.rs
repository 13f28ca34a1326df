//! Ring buffer microbenchmark: `cargo run --release --no-default-features --features testing --example ring`. Prints one
//! line of JSON per measurement.
//!
//! - throughput: slots per second between two threads, with 64-byte and 64 KiB payloads, including the copy into the ring
//! - hop: latency from publish until the sleeping consumer, woken by the doorbell, reads the slot

use millrace_native::io::Doorbell;
use millrace_native::ring::{ClaimError, OwnedRing, RingReader, RingWriter};
use std::sync::Arc;
use std::thread;
use std::time::{Duration, Instant};

fn main() {
    throughput("64 B", 64, 5_000_000);
    throughput("64 KiB", 64 << 10, 100_000);
    hop(20_000);
}

struct Doorbells {
    consumer: Arc<Doorbell>,
    producer: Arc<Doorbell>,
}

fn ring() -> (RingWriter, RingReader, Doorbells) {
    let bells = Doorbells {
        consumer: Arc::new(Doorbell::new().expect("eventfd")),
        producer: Arc::new(Doorbell::new().expect("eventfd")),
    };
    let (writer, reader) = OwnedRing::new(8 << 20, 16).expect("memory").split();
    (writer.with_doorbell(Arc::clone(&bells.consumer)), reader.with_doorbell(Arc::clone(&bells.producer)), bells)
}

fn sleep_on(bell: &Doorbell) {
    assert!(bell.event().wait(10_000), "a wake-up was lost");
    bell.acknowledge();
}

fn put(writer: &mut RingWriter, bell: &Doorbell, payload: &[u8], request_id: u64) {
    loop {
        match writer.claim(payload.len()) {
            Ok(claim) => {
                claim.write(payload);
                writer.publish(claim, 0, 0, request_id);
                return;
            }
            Err(ClaimError::WouldBlock) => sleep_on(bell),
            Err(error) => panic!("{error:?}"),
        }
    }
}

/// Calls `each` with every slot's request id until the producer has ended.
fn drain(reader: &mut RingReader, bell: &Doorbell, mut each: impl FnMut(u64)) {
    loop {
        while let Some(slot) = reader.next() {
            each(slot.request_id);
            if reader.used() > reader.window_size() / 2 {
                reader.advance_floor(reader.read_position());
            }
        }
        reader.advance_floor(reader.read_position());
        if reader.is_drained() {
            return;
        }
        if reader.before_sleep() {
            sleep_on(bell);
            reader.after_wake();
        }
    }
}

fn throughput(name: &str, size: usize, count: u64) {
    let (mut writer, mut reader, bells) = ring();
    let start = Instant::now();
    let producer = thread::spawn(move || {
        let payload = vec![7; size];
        (0..count).for_each(|request_id| put(&mut writer, &bells.producer, &payload, request_id));
        writer.end();
    });
    drain(&mut reader, &bells.consumer, |_| ());
    producer.join().expect("the producer");
    let seconds = start.elapsed().as_secs_f64();
    let (slots, bytes) = (count as f64 / seconds, count as f64 * size as f64 / seconds);
    let reclaims = reader.reclaim_count() as f64 / (count as f64 * size as f64 / 1e6);
    println!(
        r#"{{"measurement":"throughput","payload":"{name}","slotsPerSecond":{slots:.0},"bytesPerSecond":{bytes:.0},"reclaimsPerMegabyte":{reclaims:.2}}}"#
    );
}

fn hop(count: u64) {
    let (mut writer, mut reader, bells) = ring();
    let start = Instant::now();
    let producer = thread::spawn(move || {
        for _ in 0..count {
            thread::sleep(Duration::from_micros(50));
            put(&mut writer, &bells.producer, &[0; 64], start.elapsed().as_nanos() as u64);
        }
        writer.end();
    });
    let mut hops = Vec::with_capacity(count as usize);
    drain(&mut reader, &bells.consumer, |sent| hops.push(start.elapsed().as_nanos() as u64 - sent));
    producer.join().expect("the producer");
    hops.sort_unstable();
    let at = |share: f64| hops[(hops.len() as f64 * share) as usize] as f64 / 1000.0;
    println!(r#"{{"measurement":"hop","p50Us":{:.1},"p99Us":{:.1},"p999Us":{:.1}}}"#, at(0.5), at(0.99), at(0.999));
}
