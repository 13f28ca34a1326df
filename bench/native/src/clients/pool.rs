//! All connections of the load generator, served by one thread.

use super::commands::Pace;
use super::connection::{Connection, Incoming};
use super::delivery::{Delivery, Drained, Framing, RecordLayout, TimestampClock};
use super::millrace::credit;
use super::options::{Handshake, Options, Protocol};
use super::poll::Poll;
use super::publication::Publication;
use super::socket::error_message;
use std::time::{Duration, Instant};

/// Connections opened at a time: few enough for any server's listen backlog.
const CONNECT_BATCH_SIZE: usize = 128;
const OPEN_SECONDS_MAX: u64 = 60;
/// How long to wait for deliveries after the schedule ends.
const LATE_MAX: Duration = Duration::from_secs(2);
const DRAIN_QUIET_TIME: Duration = Duration::from_millis(500);
const DRAIN_MAX: Duration = Duration::from_secs(20);
/// Interval between keep-alive requests. Servers close HTTP connections that are idle for 30 seconds.
const KEEP_ALIVE_INTERVAL: Duration = Duration::from_secs(10);
const SCRATCH_SIZE: usize = 512 << 10;

pub struct ClientPool {
    connections: Vec<Connection>,
    subscribers: usize,
    /// Number of publishers. They follow the subscribers in `connections` and are used round-robin.
    publishers: usize,
    /// The protocol that publishers use.
    protocol: Protocol,
    publisher_handshake: Handshake,
    /// When the publishers last sent their handshake.
    last_handshake_at: Instant,
    credit_size: u64,
    publication: Option<Publication>,
    layout: RecordLayout,
    clock: TimestampClock,
    request_id: u32,
    poll: Poll,
    ready: Vec<usize>,
    scratch: Vec<u8>,
}

impl ClientPool {
    /// Connects all subscribers, then the publishers, if any.
    ///
    /// # Errors
    /// Returns a message if a connection or handshake fails or times out.
    pub fn open(options: &Options) -> Result<Self, String> {
        let publication = options.publication.clone();
        let batch = publication.as_ref().and_then(Publication::batch_layout);
        let (size, stamp_at) = match options.protocol {
            Protocol::Millrace => batch.unwrap_or((usize::MAX, 0)),
            _ => (options.record_size, 0),
        };
        let framing = match options.protocol {
            Protocol::Millrace => Framing::Batches,
            _ => Framing::Records,
        };
        let mut pool = Self {
            connections: Vec::new(),
            subscribers: options.subscribers,
            publishers: options.publishers,
            protocol: options.protocol.publisher_protocol(),
            publisher_handshake: options.publisher.clone(),
            last_handshake_at: Instant::now(),
            credit_size: options.credit_size,
            publication,
            layout: RecordLayout { size, timestamp_at: stamp_at, framing },
            clock: TimestampClock::start(),
            request_id: 0,
            poll: Poll::new().map_err(error_message)?,
            ready: Vec::new(),
            scratch: vec![0; SCRATCH_SIZE],
        };
        let mut remaining = options.subscribers;
        while remaining > 0 {
            let count = remaining.min(CONNECT_BATCH_SIZE);
            pool.open_some(count, options, options.protocol, &options.subscriber)?;
            remaining -= count;
        }
        if pool.publication.is_some() {
            pool.open_some(options.publishers, options, pool.protocol, &options.publisher)?;
        }
        Ok(pool)
    }

    fn open_some(&mut self, count: usize, options: &Options, protocol: Protocol, handshake: &Handshake) -> Result<(), String> {
        let first = self.connections.len();
        for token in first..first + count {
            let connection = Connection::open(options, protocol)?;
            self.poll.add(connection.socket.descriptor(), token).map_err(error_message)?;
            self.connections.push(connection);
        }
        let deadline = Instant::now() + Duration::from_secs(OPEN_SECONDS_MAX);
        self.serve_until(deadline, |pool| pool.connections[first..].iter().all(Connection::is_upgraded))?;
        self.send_handshake(first, handshake)?;
        self.serve_until(deadline, |pool| pool.connections[first..].iter().all(|one| one.responses >= handshake.responses))
    }

    /// Sends the handshake on all connections from index `first` on.
    fn send_handshake(&mut self, first: usize, handshake: &Handshake) -> Result<(), String> {
        for token in first..self.connections.len() {
            for message in &handshake.messages {
                self.connections[token].send_message(message)?;
            }
            self.watch_writable(token)?;
        }
        Ok(())
    }

    fn serve_until(&mut self, deadline: Instant, is_done: impl Fn(&Self) -> bool) -> Result<(), String> {
        while !is_done(self) {
            if Instant::now() > deadline {
                return Err("the server did not respond in time".to_owned());
            }
            self.serve(Duration::from_millis(10), &mut |_, _| ())?;
        }
        Ok(())
    }

    /// Serves the sockets between runs: handles pings and late deliveries.
    ///
    /// # Errors
    /// Returns a message if a connection fails.
    pub fn idle(&mut self) -> Result<(), String> {
        if self.protocol == Protocol::CentrifugoApi && self.last_handshake_at.elapsed() > KEEP_ALIVE_INTERVAL {
            self.last_handshake_at = Instant::now();
            self.send_handshake(self.subscribers, &self.publisher_handshake.clone())?;
        }
        self.serve(Duration::from_millis(10), &mut |_, _| ())
    }

    /// Polls the sockets once and reports each message with its arrival time.
    fn serve(&mut self, time_max: Duration, on_incoming: &mut impl FnMut(Instant, Incoming)) -> Result<(), String> {
        let mut ready = std::mem::take(&mut self.ready);
        self.poll.wait(time_max, &mut ready);
        for token in &ready {
            let connection = &mut self.connections[*token];
            connection.socket.flush()?;
            let now = Instant::now();
            connection.receive(&mut self.scratch, &mut |incoming| on_incoming(now, incoming))?;
            if connection.consumed >= self.credit_size {
                let message = credit(connection.consumed);
                connection.consumed = 0;
                connection.send_message(&message)?;
            }
            self.watch_writable(*token)?;
        }
        self.ready = ready;
        Ok(())
    }

    fn watch_writable(&mut self, token: usize) -> Result<(), String> {
        self.poll.watch_writable(&mut self.connections[token].socket, token).map_err(error_message)
    }

    fn next_publisher(&self) -> usize {
        self.subscribers + self.request_id as usize % self.publishers
    }

    fn publish(&mut self, stamp: u64) -> Result<(), String> {
        let token = self.next_publisher();
        let publication = self.publication.as_mut().ok_or("no publication was given")?;
        self.request_id = self.request_id.wrapping_add(1).max(1);
        publication.stamp(self.protocol, stamp);
        let mut head = Vec::with_capacity(32);
        publication.put_prefix(self.protocol, self.request_id, &mut head);
        self.connections[token].socket.send(&head, publication.body())?;
        self.watch_writable(token)
    }

    /// Publishes in an open loop, then waits until every subscriber has received everything or the deadline passes.
    ///
    /// # Errors
    /// Returns a message if a connection fails or the server rejects a request.
    pub fn deliver(&mut self, pace: Pace) -> Result<Delivery, String> {
        let mut delivery = Delivery::start(pace, self.subscribers as u64);
        let start = Instant::now();
        let first_stamp = self.clock.of(start);
        let deadline = start + Duration::from_secs_f64(pace.seconds) + LATE_MAX;
        let mut arrivals = pace.arrivals();
        let layout = self.layout;
        while delivery.delivered < delivery.expected && Instant::now() < deadline {
            while let Some(due) = arrivals.take_due() {
                delivery.publish(due);
                let stamp = self.clock.of(due);
                self.publish(stamp)?;
            }
            let sleep = arrivals.until_next().unwrap_or(Duration::from_millis(10));
            let clock = TimestampClock::clone(&self.clock);
            self.serve(sleep, &mut |now, incoming| {
                let Incoming::Records(bytes) = incoming else { return };
                // Ignore leftovers from an earlier run.
                layout.read(bytes, |stamp| {
                    if stamp >= first_stamp {
                        delivery.delivered += 1;
                        delivery.latencies.record(Duration::from_nanos(clock.of(now).saturating_sub(stamp)));
                    }
                });
            })?;
        }
        delivery.wall = start.elapsed();
        if delivery.delivered < delivery.expected {
            delivery.drained = self.drain(first_stamp)?;
        }
        Ok(delivery)
    }

    /// Receives late deliveries, so that they do not disturb the next run.
    fn drain(&mut self, first_stamp: u64) -> Result<Drained, String> {
        let start = Instant::now();
        let (mut last, mut count, layout) = (start, 0, self.layout);
        while last.elapsed() < DRAIN_QUIET_TIME && start.elapsed() < DRAIN_MAX {
            self.serve(Duration::from_millis(10), &mut |now, incoming| {
                last = now;
                if let Incoming::Records(bytes) = incoming {
                    layout.read(bytes, |stamp| count += u64::from(stamp >= first_stamp));
                }
            })?;
        }
        Ok(Drained { count, wall: start.elapsed() })
    }
}
