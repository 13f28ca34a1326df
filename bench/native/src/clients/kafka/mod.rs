//! A Kafka producer and consumer for one partition, sharing one thread and one clock. They work with any broker.
//!
//! The producer behaves like Kafka's with `linger.ms=0`: due records are sent at once while fewer than five requests are in
//! flight, and records that become due meanwhile are batched into the next request. The consumer always has one fetch
//! pending.

pub mod batches;
pub mod frames;
pub mod reader;

use super::commands::{Command, Commands, Pace};
use super::delivery::{Delivery, TimestampClock};
use super::poll::Poll;
use super::socket::{error_message, Socket};
use batches::{batch_of, read_timestamps};
use std::collections::VecDeque;
use std::time::{Duration, Instant};

pub const IN_FLIGHT_MAX: usize = 5;
/// With 100-byte records, a batch stays below 64 KiB.
pub const BATCH_RECORDS_MAX: usize = 512;
/// At high rates several records share a wake-up, or this client would be the bottleneck.
const WAKE_UP_GAP_MIN: Duration = Duration::from_micros(100);
/// How long to wait for deliveries after the schedule ends.
const LATE_MAX: Duration = Duration::from_secs(3);
const OPEN_MAX: Duration = Duration::from_secs(10);
const DRAIN_MAX: Duration = Duration::from_secs(20);
const SCRATCH_SIZE: usize = 4 << 20;

const PRODUCER: usize = 0;
const CONSUMER: usize = 1;

/// Returns the minimum time between wake-ups of a client that batches due records.
#[must_use]
pub fn wake_up_gap(pace: Pace) -> Duration {
    if pace.rate * WAKE_UP_GAP_MIN.as_secs_f64() > 1.0 {
        WAKE_UP_GAP_MIN
    } else {
        Duration::ZERO
    }
}

/// # Errors
/// Returns a message if the arguments are invalid or a request fails.
pub fn run(args: &[String]) -> Result<(), String> {
    let [port, topic, record_size] = args else { return Err("expected a port, a topic and a record size".to_owned()) };
    let number = |text: &str| text.parse().map_err(|_| format!("{text} is not a valid number"));
    let mut clients =
        Clients::open(port.parse().map_err(|_| format!("{port} is not a valid port"))?, topic, number(record_size)?)?;
    println!("{{\"ready\":true}}");
    let commands = Commands::listen();
    loop {
        match commands.next() {
            Some(Command::Deliver(pace)) => clients.deliver(pace)?.print(),
            Some(Command::Produce { .. } | Command::Read(_) | Command::End) => return Ok(()),
            None => clients.serve(Duration::from_millis(10), &mut |_, _| ())?,
        }
    }
}

struct Clients {
    poll: Poll,
    sockets: [Socket; 2],
    topic: String,
    value: Vec<u8>,
    /// Scheduled times of the records that have not been sent yet.
    due: VecDeque<u64>,
    in_flight: usize,
    correlation_id: i32,
    /// Offset of the next record to read.
    offset: i64,
    fetches: u64,
    clock: TimestampClock,
    ready: Vec<usize>,
    scratch: Vec<u8>,
}

impl Clients {
    /// Connects, and returns once the first fetch has received its response.
    fn open(port: u16, topic: &str, record_size: usize) -> Result<Self, String> {
        if record_size < size_of::<u64>() {
            return Err("a record must have at least eight bytes to hold its timestamp".to_owned());
        }
        let mut clients = Self {
            poll: Poll::new().map_err(error_message)?,
            sockets: [Socket::open(port, false)?, Socket::open(port, false)?],
            topic: topic.to_owned(),
            value: vec![0x5a; record_size],
            due: VecDeque::new(),
            in_flight: 0,
            correlation_id: 0,
            offset: 0,
            fetches: 0,
            clock: TimestampClock::start(),
            ready: Vec::new(),
            scratch: vec![0; SCRATCH_SIZE],
        };
        for (token, socket) in clients.sockets.iter().enumerate() {
            clients.poll.add(socket.descriptor(), token).map_err(error_message)?;
        }
        clients.fetch()?;
        let start = Instant::now();
        while clients.fetches < 2 {
            if start.elapsed() > OPEN_MAX {
                return Err("the broker did not respond in time".to_owned());
            }
            clients.serve(Duration::from_millis(10), &mut |_, _| ())?;
        }
        Ok(clients)
    }

    fn fetch(&mut self) -> Result<(), String> {
        self.fetches += 1;
        self.correlation_id = self.correlation_id.wrapping_add(1);
        let request = frames::fetch(self.correlation_id, &self.topic, &[(0, self.offset)]);
        self.sockets[CONSUMER].send(&request, &[])
    }

    /// Sends the due records, up to the in-flight limit.
    fn produce(&mut self) -> Result<(), String> {
        while self.in_flight < IN_FLIGHT_MAX && !self.due.is_empty() {
            let count = self.due.len().min(BATCH_RECORDS_MAX);
            let batch = batch_of(self.due.drain(..count), &mut self.value);
            self.correlation_id = self.correlation_id.wrapping_add(1);
            self.sockets[PRODUCER].send(&frames::produce(self.correlation_id, &self.topic, &batch), &[])?;
            self.in_flight += 1;
        }
        Ok(())
    }

    /// Polls the sockets once and reports each record's arrival time and timestamp.
    fn serve(&mut self, time_max: Duration, on_record: &mut impl FnMut(Instant, u64)) -> Result<(), String> {
        let mut ready = std::mem::take(&mut self.ready);
        self.poll.wait(time_max, &mut ready);
        for token in &ready {
            self.sockets[*token].flush()?;
            let now = Instant::now();
            let mut scratch = std::mem::take(&mut self.scratch);
            let count = self.sockets[*token].receive(&mut scratch)?;
            let mut rest = &scratch[..count];
            while let Some((frame, used)) = frames::split(rest) {
                self.handle_response(*token, frame, &mut |stamp| on_record(now, stamp))?;
                rest = &rest[used..];
            }
            self.sockets[*token].keep_partial(rest);
            self.scratch = scratch;
        }
        self.ready = ready;
        self.produce()?;
        for (token, socket) in self.sockets.iter_mut().enumerate() {
            self.poll.watch_writable(socket, token).map_err(error_message)?;
        }
        Ok(())
    }

    fn handle_response(&mut self, token: usize, frame: &[u8], on_record: &mut impl FnMut(u64)) -> Result<(), String> {
        if token == PRODUCER {
            self.in_flight -= 1;
            return frames::read_produced(frame);
        }
        for (_, batches) in frames::read_fetched(frame)? {
            self.offset = read_timestamps(batches, self.offset, &mut *on_record)?;
        }
        self.fetch()
    }

    /// Publishes in an open loop, then waits until every record has been consumed or the deadline passes.
    fn deliver(&mut self, pace: Pace) -> Result<Delivery, String> {
        let mut delivery = Delivery::start(pace, 1);
        let start = Instant::now();
        let first_stamp = self.clock.of(start);
        let deadline = start + Duration::from_secs_f64(pace.seconds) + LATE_MAX;
        let mut arrivals = pace.arrivals();
        let clock = TimestampClock::clone(&self.clock);
        let gap_min = wake_up_gap(pace);
        while delivery.delivered < delivery.expected && Instant::now() < deadline {
            while let Some(due) = arrivals.take_due() {
                delivery.publish(due);
                self.due.push_back(self.clock.of(due));
            }
            self.produce()?;
            let sleep = arrivals.until_next().map_or(Duration::from_millis(10), |gap| gap.max(gap_min));
            self.serve(sleep, &mut |now, stamp| {
                // Ignore leftovers from an earlier run.
                if stamp >= first_stamp {
                    delivery.delivered += 1;
                    delivery.latencies.record(now, Duration::from_nanos(clock.of(now).saturating_sub(stamp)));
                }
            })?;
        }
        delivery.wall = start.elapsed();
        self.drain()?;
        Ok(delivery)
    }

    /// Waits for the requests in flight, so that they do not disturb the next run. Unsent records are dropped.
    fn drain(&mut self) -> Result<(), String> {
        self.due.clear();
        let start = Instant::now();
        while self.in_flight > 0 && start.elapsed() < DRAIN_MAX {
            self.serve(Duration::from_millis(10), &mut |_, _| ())?;
        }
        Ok(())
    }
}
