//! All connections of a load, served by one thread.

use super::commands::Pace;
use super::connection::{Connection, Incoming};
use super::delivery::{Delivery, Drained, Pieces, RecordLayout, Stamps};
use super::gathering::Gathering;
use super::kafka::wake_up_gap;
use super::millrace::credit;
use super::options::{Opening, Options, Protocol};
use super::poll::Poll;
use super::publication::Publication;
use super::socket::words;
use crate::latencies::Latencies;
use std::collections::VecDeque;
use std::time::{Duration, Instant};

/// As many at once as a server's backlog takes easily.
const OPENING_AT_ONCE: usize = 128;
const OPEN_SECONDS_MAX: u64 = 60;
/// What is late by more is not waited for.
const LATE_MAX: Duration = Duration::from_secs(2);
const DRAINED_AFTER: Duration = Duration::from_millis(500);
const DRAIN_MAX: Duration = Duration::from_secs(20);
const PRODUCE_MAX: Duration = Duration::from_secs(60);
/// Of a window of credit: one of them is given back when it was read.
const CREDIT_PARTS: u64 = 4;
/// Servers close HTTP connections on which nothing was asked for half a minute.
const SILENT_MAX: Duration = Duration::from_secs(10);
const SCRATCH_SIZE: usize = 512 << 10;

pub struct Fleet {
    connections: Vec<Connection>,
    subscribers: usize,
    /// They lie behind the subscribers, and take turns.
    publishers: usize,
    /// Of the publishers.
    protocol: Protocol,
    publisher_opening: Opening,
    /// When publishers said it for the last time.
    opened_at: Instant,
    credit_size: u64,
    is_unanswered: bool,
    publication: Option<Publication>,
    gathering: Option<Gathering>,
    layout: RecordLayout,
    stamps: Stamps,
    request_id: u32,
    poll: Poll,
    ready: Vec<usize>,
    scratch: Vec<u8>,
}

impl Fleet {
    /// All subscribers, and behind them the publishers, if there are any.
    ///
    /// # Errors
    /// A sentence.
    pub fn open(options: &Options) -> Result<Self, String> {
        let publication = options.publication.clone();
        let batch = publication.as_ref().and_then(Publication::batch_layout);
        let (size, stamp_at) = match options.protocol {
            Protocol::Millrace => batch.unwrap_or((usize::MAX, 0)),
            _ => (options.record_size, 0),
        };
        let gathering = options.gathered.clone().map(|topic| Gathering::new(topic, options.record_size));
        let pieces = match options.protocol {
            Protocol::Millrace if gathering.is_some() => Pieces::FullBatches,
            Protocol::Millrace => Pieces::Batches,
            _ => Pieces::Records,
        };
        let mut fleet = Self {
            connections: Vec::new(),
            subscribers: options.subscribers,
            publishers: options.publishers,
            protocol: options.protocol.of_publishers(),
            publisher_opening: options.publisher.clone(),
            opened_at: Instant::now(),
            credit_size: options.credit_size,
            is_unanswered: options.is_unanswered,
            publication,
            gathering,
            layout: RecordLayout { size, stamp_at, pieces },
            stamps: Stamps::begin(),
            request_id: 0,
            poll: Poll::new().map_err(words)?,
            ready: Vec::new(),
            scratch: vec![0; SCRATCH_SIZE],
        };
        let mut left = options.subscribers;
        while left > 0 {
            let count = left.min(OPENING_AT_ONCE);
            fleet.open_some(count, options, options.protocol, &options.subscriber)?;
            left -= count;
        }
        if fleet.publication.is_some() {
            fleet.open_some(options.publishers, options, fleet.protocol, &options.publisher)?;
        }
        if let Some(gathering) = &mut fleet.gathering {
            gathering.begin(options.publisher.answers);
        }
        Ok(fleet)
    }

    fn open_some(&mut self, count: usize, options: &Options, protocol: Protocol, opening: &Opening) -> Result<(), String> {
        let first = self.connections.len();
        for token in first..first + count {
            let connection = Connection::open(options, protocol)?;
            self.poll.add(connection.socket.descriptor(), token).map_err(words)?;
            self.connections.push(connection);
        }
        let deadline = Instant::now() + Duration::from_secs(OPEN_SECONDS_MAX);
        self.serve_until(deadline, |fleet| fleet.connections[first..].iter().all(Connection::is_upgraded))?;
        self.say(first, opening)?;
        self.serve_until(deadline, |fleet| fleet.connections[first..].iter().all(|one| one.answers >= opening.answers))
    }

    /// On all connections from there on.
    fn say(&mut self, first: usize, opening: &Opening) -> Result<(), String> {
        for token in first..self.connections.len() {
            for message in &opening.messages {
                self.connections[token].send_message(message)?;
            }
            self.watch_room(token)?;
        }
        Ok(())
    }

    fn serve_until(&mut self, deadline: Instant, is_done: impl Fn(&Self) -> bool) -> Result<(), String> {
        while !is_done(self) {
            if Instant::now() > deadline {
                return Err("the server did not answer in time".to_owned());
            }
            self.serve(Duration::from_millis(10), &mut |_, _, _| ())?;
        }
        Ok(())
    }

    /// Between laps: pings, and what is still on its way.
    ///
    /// # Errors
    /// A sentence.
    pub fn idle(&mut self) -> Result<(), String> {
        if self.protocol == Protocol::CentrifugoApi && self.opened_at.elapsed() > SILENT_MAX {
            self.opened_at = Instant::now();
            self.say(self.subscribers, &self.publisher_opening.clone())?;
        }
        self.serve(Duration::from_millis(10), &mut |_, _, _| ())
    }

    /// Tells when something came, and by which connection.
    fn serve(&mut self, time_max: Duration, told: &mut impl FnMut(Instant, usize, Incoming)) -> Result<(), String> {
        let mut ready = std::mem::take(&mut self.ready);
        self.poll.wait(time_max, &mut ready);
        for token in &ready {
            let connection = &mut self.connections[*token];
            connection.socket.flush()?;
            let now = Instant::now();
            connection.receive(&mut self.scratch, self.layout.size, &mut |incoming| told(now, *token, incoming))?;
            if connection.taken >= self.credit_size {
                let message = credit(connection.taken);
                connection.taken = 0;
                connection.send_message(&message)?;
            }
            self.watch_room(*token)?;
        }
        self.ready = ready;
        Ok(())
    }

    fn watch_room(&mut self, token: usize) -> Result<(), String> {
        self.poll.watch_room(&mut self.connections[token].socket, token).map_err(words)
    }

    fn next_publisher(&self) -> usize {
        self.subscribers + self.request_id as usize % self.publishers
    }

    fn publish(&mut self, stamp: u64, is_last: bool) -> Result<(), String> {
        let token = self.next_publisher();
        let publication = self.publication.as_mut().ok_or("nothing to publish was given")?;
        self.request_id = self.request_id.wrapping_add(1).max(1);
        publication.stamp(self.protocol, stamp);
        let mut head = Vec::with_capacity(32);
        publication.put_head(self.protocol, self.request_id, is_last, &mut head);
        self.connections[token].socket.send(&head, publication.body())?;
        self.watch_room(token)
    }

    /// So many requests in one write.
    fn publish_together(&mut self, count: u64) -> Result<(), String> {
        let publication = self.publication.as_ref().ok_or("nothing to publish was given")?;
        let mut head = Vec::new();
        publication.put_head(self.protocol, 0, false, &mut head);
        let token = self.subscribers;
        for _ in 0..count {
            self.connections[token].socket.hold(&head, publication.body());
        }
        self.connections[token].socket.flush()?;
        self.watch_room(token)
    }

    /// What is due, as far as the protocol allows at one time.
    fn publish_gathered(&mut self) -> Result<(), String> {
        let (Some(gathering), Some(publication)) = (&mut self.gathering, &mut self.publication) else { return Ok(()) };
        let token = self.subscribers;
        while let Some(bytes) = gathering.take(self.protocol, self.connections[token].answers, publication) {
            self.connections[token].socket.send(&bytes, &[])?;
        }
        self.watch_room(token)
    }

    /// Publishes in an open loop and waits until every subscriber has everything, or it is too late.
    ///
    /// # Errors
    /// A sentence.
    pub fn deliver(&mut self, pace: Pace) -> Result<Delivery, String> {
        let mut delivery = Delivery::begin(pace, self.subscribers as u64);
        let begin = Instant::now();
        let first_stamp = self.stamps.of(begin);
        let deadline = begin + Duration::from_secs_f64(pace.seconds) + LATE_MAX;
        let mut arrivals = pace.arrivals();
        let layout = self.layout;
        let gap_min = if self.gathering.is_some() { wake_up_gap(pace) } else { Duration::ZERO };
        while delivery.delivered < delivery.expected && Instant::now() < deadline {
            while let Some(due) = arrivals.take_due() {
                delivery.publish(due);
                let stamp = self.stamps.of(due);
                match &mut self.gathering {
                    Some(gathering) => gathering.add(stamp),
                    None => self.publish(stamp, false)?,
                }
            }
            self.publish_gathered()?;
            let sleep = arrivals.until_next().map_or(Duration::from_millis(10), |gap| gap.max(gap_min));
            let clock = Stamps::clone(&self.stamps);
            self.serve(sleep, &mut |now, _, incoming| {
                let Incoming::Records(bytes) = incoming else { return };
                // What is left of an earlier lap counts for none.
                layout.read(bytes, |stamp| {
                    if stamp >= first_stamp {
                        delivery.delivered += 1;
                        delivery.latencies.note(now, Duration::from_nanos(clock.of(now).saturating_sub(stamp)));
                    }
                });
            })?;
        }
        delivery.wall = begin.elapsed();
        if delivery.delivered < delivery.expected {
            delivery.drained = self.drain(first_stamp)?;
        }
        Ok(delivery)
    }

    /// What comes too late must not be in the way of the next lap.
    fn drain(&mut self, first_stamp: u64) -> Result<Drained, String> {
        if let Some(gathering) = &mut self.gathering {
            gathering.clear();
        }
        let begin = Instant::now();
        let (mut last, mut count, layout) = (begin, 0, self.layout);
        while last.elapsed() < DRAINED_AFTER && begin.elapsed() < DRAIN_MAX {
            self.serve(Duration::from_millis(10), &mut |now, _, incoming| {
                last = now;
                if let Incoming::Records(bytes) = incoming {
                    layout.read(bytes, |stamp| count += u64::from(stamp >= first_stamp));
                }
            })?;
        }
        Ok(Drained { count, wall: begin.elapsed() })
    }

    /// Sends the publication so often in a closed loop, with so many unanswered at most; where there are no answers, as quickly as the
    /// sockets take it.
    ///
    /// # Errors
    /// A sentence.
    pub fn produce(&mut self, count: u64, window: u64) -> Result<Delivery, String> {
        let begin = Instant::now();
        let mut sent_at: Vec<VecDeque<Instant>> = vec![VecDeque::new(); self.publishers];
        let (mut sent, mut latencies) = (0, Latencies::default());
        let (mut answered, subscribers) = (0, self.subscribers);
        let publishers = self.publishers as u64;
        let (answers, window) = if self.is_unanswered { (publishers.min(count), count) } else { (count, window) };
        while answered < answers && begin.elapsed() < PRODUCE_MAX {
            if self.protocol.is_written_together() {
                let room = (count - sent).min(window - (sent - answered));
                sent_at[0].extend(std::iter::repeat_n(Instant::now(), room as usize));
                self.publish_together(room)?;
                sent += room;
            }
            while sent < count && sent - answered < window && !self.connections[self.next_publisher()].socket.has_unsent() {
                if count - sent <= answers {
                    sent_at[self.next_publisher() - self.subscribers].push_back(Instant::now());
                }
                self.publish(0, count - sent <= publishers)?;
                sent += 1;
            }
            self.serve(Duration::from_millis(100), &mut |now, token, incoming| {
                if let Incoming::Answer = incoming {
                    answered += 1;
                    // One shard at most: on each connection answers come in the order of its requests.
                    let sent = sent_at[token - subscribers].pop_front();
                    latencies.note(now, sent.map_or(Duration::ZERO, |at| now.saturating_duration_since(at)));
                }
            })?;
        }
        let wall = begin.elapsed();
        let delivered = if answered == answers { count } else { answered };
        Ok(Delivery {
            published: sent,
            expected: count,
            delivered,
            latencies,
            behind: Latencies::default(),
            wall,
            drained: Drained::default(),
        })
    }

    /// Gives credit to subscribers that had none, until each was pushed so many bytes of batches.
    ///
    /// # Errors
    /// A sentence.
    pub fn read(&mut self, size: u64) -> Result<Delivery, String> {
        let begin = Instant::now();
        for token in 0..self.subscribers {
            self.connections[token].send_message(&credit(CREDIT_PARTS * self.credit_size))?;
        }
        let expected = size * self.subscribers as u64;
        let (mut got, mut last, mut latencies) = (0, begin, Latencies::default());
        while got < expected && begin.elapsed() < PRODUCE_MAX {
            self.serve(Duration::from_millis(100), &mut |now, _, incoming| {
                let Incoming::Records(batches) = incoming else { return };
                got += batches.len() as u64;
                latencies.note(now, now.saturating_duration_since(last));
                last = now;
            })?;
        }
        Ok(Delivery::of_reading(expected, got, latencies, begin.elapsed()))
    }
}
