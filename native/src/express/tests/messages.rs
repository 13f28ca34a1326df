//! WebSocket clients whose messages JavaScript does not see, and what it is told of the others.

use super::bed::{Bed, TOPIC};
use crate::codec::masked::Mask;
use crate::express::feeds::Feed;
use crate::express::{MessageLimits, Outcome};
use crate::io::sockets::sim::{SimPeer, SimSockets};
use crate::io::AlignedBuffer;
use crate::messages::{write_client_message, ProduceEntry, ProduceMessage};
use crate::net::{ConnectionNumber, Framing, Net, NetEvent, NetSettings, PlaceId, Rest};
use crate::simulation::tests::bed::batch_of;
use std::net::{Ipv4Addr, SocketAddr};
use std::sync::Arc;

const POOL: usize = 4 << 20;
const CHANNEL: u32 = 5;

struct Door {
    bed: Bed,
    sim: SimSockets,
    net: Net<SimSockets>,
    address: SocketAddr,
    _memory: AlignedBuffer,
    /// Frames that JavaScript was told, and has not looked at. Last: the request's id.
    handed: Vec<(ConnectionNumber, PlaceId, u8)>,
    events: Vec<NetEvent>,
}

struct Visitor {
    peer: SimPeer,
    number: ConnectionNumber,
}

impl Door {
    fn seeded(seed: u64) -> Self {
        let mut bed = Bed::usual(seed);
        bed.express.messages.limits =
            MessageLimits { size_max: 1 << 20, requests_max: 8, in_flight_size_max: 1 << 20, push_size_max: 1 << 20 };
        let sim = SimSockets::seeded(seed);
        let memory = AlignedBuffer::new(POOL);
        let settings = NetSettings { framing: Framing::WebSocket, chunk_size: 4096, ..NetSettings::default() };
        let mut net = Net::new(sim.clone(), settings, memory.piece(0, POOL), Arc::default()).expect("settings");
        let (_, address) = net.listen(SocketAddr::from((Ipv4Addr::LOCALHOST, 9080)), false).expect("listens");
        Self { bed, sim, net, address, _memory: memory, handed: Vec::new(), events: Vec::new() }
    }

    fn run(&mut self) {
        let now = self.bed.now();
        let mut events = Vec::new();
        self.net.turn(now.monotonic_ms, 1000, &mut events);
        self.net.events().extend(events);
        self.bed.express.sort_messages(&mut self.net, now, now.monotonic_ms * 1000);
        self.bed.run();
        self.bed.serve_messages(&mut self.net);
        let mut left = Vec::new();
        self.bed.express.messages.take_events(&self.net, 1000, &mut left);
        for event in left {
            match self.net.unmasked(event) {
                NetEvent::Frame { connection, place, position, size, .. } => {
                    self.handed.push((connection, place, self.net.frame(position, size).bytes()[1]));
                }
                other => self.events.push(other),
            }
        }
    }

    fn runs(&mut self) {
        (0..200).for_each(|_| self.run());
    }

    /// Who has said hello.
    fn visitor(&mut self) -> Visitor {
        let peer = self.sim.connect(self.address, Ipv4Addr::LOCALHOST);
        peer.write(b"GET /v1 HTTP/1.1\r\n\r\n");
        self.runs();
        let (number, ..) = self.handed[0];
        self.look(Rest::Nothing);
        Visitor { peer, number }
    }

    /// JavaScript looks at all frames that it has, and then has this under way.
    fn look(&mut self, rest: Rest) {
        for (number, place, _) in std::mem::take(&mut self.handed) {
            self.net.set_rest(number, rest);
            self.net.release(place);
            self.net.answered(number);
            self.net.took(number);
        }
    }

    fn lend(&mut self, visitor: &Visitor, next: u64, room: usize) {
        self.net.follow(visitor.number, CHANNEL);
        let handle = self.bed.handles[0];
        let feed = Feed { channel: CHANNEL, topic: TOPIC, partition: 0, handle, next, room, room_min: 1000 };
        self.bed.express.watch(handle, 1);
        assert!(self.bed.lend(feed));
    }
}

fn message(request_id: u32, batches: &[(u32, Vec<u8>)]) -> Vec<u8> {
    let mut bytes = b"t".to_vec();
    let entries = batches.iter().map(|(partition, batch)| {
        let from = bytes.len();
        bytes.extend_from_slice(batch);
        ProduceEntry { topic: 0..1, partition: *partition, batch: from..bytes.len() }
    });
    let message = ProduceMessage { request_id, entries: entries.collect(), ..ProduceMessage::default() };
    write_client_message(&bytes, &message)
}

impl Visitor {
    /// A whole message, under a mask that has no two bytes alike.
    fn send(&self, message: &[u8]) {
        let size = (message.len() as u16).to_be_bytes();
        let (mut content, mask) = (message.to_vec(), Mask([0x37, 0xfa, 0x21, 0x3d]));
        mask.toggle(&mut content);
        self.peer.write(&[&[0x82, 0xfe][..], &size, &mask.0, &content].concat());
    }

    /// What came since, frame by frame: the bytes of each message.
    fn messages(&self) -> Vec<Vec<u8>> {
        let bytes = self.peer.read(usize::MAX);
        let (mut messages, mut rest) = (Vec::new(), &bytes[..]);
        while let [0x82, short, after @ ..] = rest {
            let (size, content) = match short {
                126 => (usize::from(u16::from_be_bytes([after[0], after[1]])), &after[2..]),
                _ => (usize::from(*short), after),
            };
            messages.push(content[..size].to_vec());
            rest = &content[size..];
        }
        assert!(rest.is_empty());
        messages
    }
}

fn batch(content: u64) -> Vec<u8> {
    // So large that a frame of it has a size of two bytes.
    batch_of(content, 200)
}

#[test]
fn plain_messages_are_answered_without_javascript() {
    let mut door = Door::seeded(1);
    let visitor = door.visitor();
    visitor.send(&message(7, &[(0, batch(1)), (2, batch(2))]));
    visitor.send(&message(8, &[(0, batch(3))]));
    door.runs();
    let epoch = door.bed.store().incarnation() as u8;
    // Results of one entry or two: the epoch, synced; of the second message its offset too.
    let result = [0x0a, 4, 0x18, epoch, 0x30, 2];
    let first = [&[8, 7, 0x52, 12][..], &result, &result].concat();
    let second = vec![8, 8, 0x52, 8, 0x0a, 6, 0x10, 1, 0x18, epoch, 0x30, 2];
    // Who waits for one partition may be answered before who waits for two.
    let mut answers = visitor.messages();
    answers.sort();
    assert_eq!(answers, [first, second]);
    assert!(door.handed.is_empty() && door.bed.express.messages.under_way_count() == 0);
}

#[test]
fn who_javascript_is_busy_with_is_left_to_it() {
    let mut door = Door::seeded(2);
    let visitor = door.visitor();
    // A ping, which native code knows nothing of, and something behind it.
    visitor.send(&[[8, 1, 0x1a, 0].to_vec(), vec![0; 130]].concat());
    door.runs();
    visitor.send(&message(2, &[(0, batch(1))]));
    door.runs();
    assert_eq!((door.handed.len(), visitor.messages().len()), (1, 0));
    door.look(Rest::Quick);
    door.runs();
    assert_eq!((door.handed.len(), visitor.messages().len()), (0, 0));
    door.net.set_rest(visitor.number, Rest::Nothing);
    door.runs();
    assert_eq!((door.handed.len(), visitor.messages().len()), (0, 1));
    door.net.set_rest(visitor.number, Rest::Busy);
    visitor.send(&message(3, &[(0, batch(2))]));
    door.runs();
    assert_eq!((door.handed.len(), visitor.messages().len()), (1, 0));
}

#[test]
fn what_javascript_has_to_serve_waits_for_nobody() {
    let mut door = Door::seeded(9);
    let visitor = door.visitor();
    door.net.set_rest(visitor.number, Rest::Quick);
    let compacted = |request_id: u32| message(request_id, &[(7, batch(request_id.into()))]);
    visitor.send(&compacted(1));
    visitor.send(&compacted(2));
    door.runs();
    assert_eq!(door.handed.len(), 2);
    // One that would be begun here waits, until something comes behind it that would not.
    visitor.send(&message(3, &[(0, batch(3))]));
    door.runs();
    assert_eq!((door.handed.len(), door.bed.express.messages.has_behind()), (2, true));
    visitor.send(&compacted(4));
    door.runs();
    assert_eq!((door.handed.len(), door.bed.express.messages.has_behind()), (4, false));
    assert!(door.handed.iter().map(|(.., request_id)| *request_id).eq(1..=4), "in their order");
}

#[test]
fn where_javascript_waits_for_room_nobody_waits_for_javascript() {
    let mut door = Door::seeded(12);
    let visitor = door.visitor();
    door.net.set_rest(visitor.number, Rest::Quick);
    visitor.send(&message(1, &[(0, batch(1))]));
    door.runs();
    assert_eq!((door.handed.len(), door.bed.express.messages.has_behind()), (0, true));
    door.bed.express.hold(0, true);
    visitor.send(&message(2, &[(0, batch(2))]));
    door.runs();
    assert_eq!((door.handed.len(), door.bed.express.messages.has_behind()), (2, false));
}

#[test]
fn the_end_of_a_connection_overtakes_no_frame() {
    let mut door = Door::seeded(10);
    let visitor = door.visitor();
    door.net.set_rest(visitor.number, Rest::Quick);
    visitor.send(&message(1, &[(0, batch(1))]));
    door.runs();
    assert!(door.handed.is_empty());
    visitor.peer.end_output();
    door.runs();
    assert_eq!(door.handed.len(), 1);
    assert!(door.events.contains(&NetEvent::Ended { connection: visitor.number }));
}

#[test]
fn what_is_refused_is_javascripts_to_explain() {
    let mut door = Door::seeded(3);
    let visitor = door.visitor();
    let mut damaged = batch(1);
    *damaged.last_mut().unwrap() ^= 1;
    visitor.send(&message(4, &[(0, damaged), (1, batch(2))]));
    door.runs();
    let refusal = door.bed.express.messages.take_refusal().expect("one of them was damaged");
    assert_eq!((refusal.connection, refusal.request_id), (visitor.number, 4));
    assert!(matches!(refusal.outcomes[..], [(Outcome::Refused(_), 0), (Outcome::Stored(_), 0)]));
    assert!(visitor.messages().is_empty());
}

#[test]
fn a_message_whose_time_is_over_is_javascripts_to_explain() {
    let mut door = Door::seeded(4);
    let visitor = door.visitor();
    door.bed.is_stuck = true;
    visitor.send(&message(4, &[(0, batch(1))]));
    door.runs();
    assert_eq!(door.bed.express.messages.under_way(visitor.number, 4).count, 1);
    door.bed.passed_ms += 30_000;
    door.runs();
    let refusal = door.bed.express.messages.take_refusal().expect("its time is over");
    assert!(matches!(refusal.outcomes[..], [(Outcome::TimedOut, _)]));
    door.bed.is_stuck = false;
    door.runs();
    assert!(visitor.messages().is_empty() && door.bed.express.messages.under_way_count() == 0);
}

#[test]
fn more_than_a_connection_may_have_under_way_is_javascripts() {
    let mut door = Door::seeded(5);
    let visitor = door.visitor();
    door.bed.is_stuck = true;
    (1..=9).for_each(|request_id| visitor.send(&message(request_id, &[(0, batch(request_id.into()))])));
    door.runs();
    assert_eq!((door.bed.express.messages.under_way_count(), door.handed.len()), (8, 1));
    let under_way = door.bed.express.messages.under_way(visitor.number, 3);
    assert!(under_way.has_id && under_way.count == 8);
}

#[test]
fn a_feed_that_was_lent_is_pushed_until_it_is_taken_back() {
    let mut door = Door::seeded(6);
    let (writer, reader) = (door.visitor(), door.visitor());
    door.lend(&reader, 0, 1 << 16);
    for content in 0..20 {
        writer.send(&message(1, &[(0, batch(content))]));
        door.runs();
    }
    let pushes = reader.messages();
    assert!(pushes.iter().enumerate().all(|(content, push)| push.ends_with(&batch(content as u64)[61..])));
    assert_eq!((pushes.len(), writer.messages().len()), (20, 20));
    assert!(!door.bed.express.has_news(), "JavaScript sleeps");
    let fed = door.bed.recall(CHANNEL).expect("it was lent");
    assert_eq!((fed.next, fed.high_watermark, fed.pushes, fed.deliveries), (20, 20, 20, 20));
    writer.send(&message(1, &[(0, batch(20))]));
    door.runs();
    assert!(reader.messages().is_empty());
    assert!(door.bed.express.has_news(), "somebody watches it");
}

#[test]
fn little_room_is_told_once_and_nothing_goes_beyond_it() {
    let mut door = Door::seeded(7);
    let (writer, reader) = (door.visitor(), door.visitor());
    let size = batch(0).len();
    door.lend(&reader, 0, 1000 + 2 * size);
    let mut pushed = Vec::new();
    for content in 0..20 {
        writer.send(&message(1, &[(0, batch(content))]));
        door.runs();
        pushed.extend(reader.messages());
    }
    assert_eq!(pushed.len(), (1000 + 2 * size) / size);
    let told = door.events.iter().filter(|event| matches!(event, NetEvent::FeedWanted { channel: CHANNEL }));
    assert_eq!(told.count(), 1);
}

#[test]
fn who_takes_nothing_is_told_of() {
    let mut door = Door::seeded(8);
    let (writer, reader) = (door.visitor(), door.visitor());
    door.lend(&reader, 0, 1 << 16);
    door.sim.set_room(10);
    writer.send(&message(1, &[(0, batch(1))]));
    door.runs();
    let is_told = |event: &NetEvent| matches!(event, NetEvent::Drained { connection, kept: 1.. } if *connection == reader.number);
    assert!(door.events.iter().any(is_told));
}
