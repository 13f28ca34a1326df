//! Simulated TCP connections between shards: ordered and reliable, with delays, small buffers and arbitrary segmentation.
//! A cut holds bytes back in one direction. A dead connection never delivers again, like one whose retransmissions have
//! backed off or whose machine has lost power.

use crate::io::disk::sim::Random;
use crate::io::socket::{BufferSizes, Readiness, Receive, Send, SendSpan, SocketId, SocketNumber, Sockets};
use crate::io::{IoError, IoResult, SharedSlice};
use crate::storage::replica::NodeId;
use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::net::SocketAddr;
use std::os::fd::{OwnedFd, RawFd};
use std::rc::Rc;

/// A node and one of its shards.
pub type Address = (NodeId, u32);

/// One end of a connection, with the bytes that travel towards it. Ends are numbered in pairs.
struct End {
    owner: Address,
    peer_node: NodeId,
    number: Option<SocketNumber>,
    /// Each segment with its arrival time. An empty one is the end of the stream.
    in_transit: VecDeque<(u64, Vec<u8>)>,
    arrived: VecDeque<u8>,
    /// Bytes in transit or arrived.
    unread_size: usize,
    has_ended: bool,
    is_dead: bool,
    /// A send from this end was short.
    wants_writable: bool,
}

struct State {
    random: Random,
    now_ms: u64,
    ends: BTreeMap<i32, End>,
    last_end: i32,
    cuts: BTreeSet<(NodeId, NodeId)>,
    buffer_size: usize,
    delay_max_ms: u64,
}

#[derive(Clone)]
pub struct Network(Rc<RefCell<State>>);

/// The sockets of one shard.
pub struct ShardSockets {
    network: Network,
    owner: Address,
}

impl Network {
    pub fn new(seed: u64, buffer_size: usize, delay_max_ms: u64) -> Self {
        let (ends, cuts) = Default::default();
        Self(Rc::new(RefCell::new(State {
            random: Random::new(seed),
            now_ms: 0,
            ends,
            last_end: 0,
            cuts,
            buffer_size,
            delay_max_ms,
        })))
    }

    pub fn sockets(&self, owner: Address) -> ShardSockets {
        ShardSockets { network: self.clone(), owner }
    }

    pub fn set_time(&self, now_ms: u64) {
        self.0.borrow_mut().now_ms = now_ms;
    }

    /// Returns the two ends in the order of the addresses, or `None` if either direction is cut.
    pub fn connect(&self, one: Address, other: Address) -> Option<(SocketId, SocketId)> {
        let state = &mut *self.0.borrow_mut();
        if state.cuts.contains(&(one.0, other.0)) || state.cuts.contains(&(other.0, one.0)) {
            return None;
        }
        state.last_end += 2;
        for (id, owner, peer_node) in [(state.last_end, one, other.0), (state.last_end + 1, other, one.0)] {
            let (in_transit, arrived) = Default::default();
            let end = End {
                owner,
                peer_node,
                number: None,
                in_transit,
                arrived,
                unread_size: 0,
                has_ended: false,
                is_dead: false,
                wants_writable: false,
            };
            state.ends.insert(id, end);
        }
        Some((SocketId(state.last_end), SocketId(state.last_end + 1)))
    }

    pub fn cut(&self, from: NodeId, to: NodeId) {
        self.0.borrow_mut().cuts.insert((from, to));
    }

    /// Ends all cuts. Each direction of a connection that was cut dies with this probability.
    pub fn heal(&self, death_probability: f64) {
        let State { ends, cuts, random, .. } = &mut *self.0.borrow_mut();
        for end in ends.values_mut().filter(|end| cuts.contains(&(end.peer_node, end.owner.0))) {
            end.is_dead |= random.chance(death_probability);
        }
        cuts.clear();
    }

    /// Breaks the connections between two nodes. Both ends notice, and the bytes in transit are lost.
    pub fn break_connections(&self, one: NodeId, other: NodeId) {
        let state = &mut *self.0.borrow_mut();
        for end in state.ends.values_mut().filter(|end| [(one, other), (other, one)].contains(&(end.owner.0, end.peer_node))) {
            end.in_transit = VecDeque::from([(state.now_ms, Vec::new())]);
        }
    }

    /// Removes the sockets of a process that has ended. The kernel closes them, unless the machine has lost power.
    pub fn remove_node(&self, node: NodeId, has_power: bool) {
        let state = &mut *self.0.borrow_mut();
        let owned: Vec<i32> = state.ends.iter().filter(|(_, end)| end.owner.0 == node).map(|(id, _)| *id).collect();
        for id in owned {
            state.ends.remove(&id);
            if has_power {
                state.transmit(id ^ 1, Vec::new());
            }
        }
    }

    /// Calls `found` with the node and the time of every pending readiness event.
    pub fn for_each_due(&self, mut found: impl FnMut(NodeId, u64)) {
        let state = self.0.borrow();
        for (id, end) in state.ends.iter().filter(|(_, end)| end.number.is_some()) {
            let due_ms = if state.is_writable_again(*id, end) { Some(0) } else { end.arrival_ms(&state.cuts) };
            due_ms.into_iter().for_each(|due_ms| found(end.owner.0, due_ms));
        }
    }
}

impl End {
    fn arrival_ms(&self, cuts: &BTreeSet<(NodeId, NodeId)>) -> Option<u64> {
        let (due_ms, _) = self.in_transit.front()?;
        (!self.is_dead && !self.has_ended && !cuts.contains(&(self.peer_node, self.owner.0))).then_some(*due_ms)
    }
}

impl State {
    fn is_writable_again(&self, id: i32, end: &End) -> bool {
        end.wants_writable && self.ends.get(&(id ^ 1)).is_some_and(|peer| peer.unread_size <= self.buffer_size / 2)
    }

    fn transmit(&mut self, to: i32, bytes: Vec<u8>) {
        let Some(end) = self.ends.get_mut(&to) else { return };
        let delay_max_ms = if self.random.below(32) == 0 { 30 * self.delay_max_ms } else { self.delay_max_ms };
        end.unread_size += bytes.len();
        end.in_transit.push_back((self.now_ms + self.random.between(0, delay_max_ms), bytes));
    }

    fn send(&mut self, id: i32, slices: &[SharedSlice]) -> usize {
        let space = self.buffer_size - self.ends.get(&(id ^ 1)).map_or(0, |peer| peer.unread_size);
        let mut bytes = Vec::new();
        slices.iter().for_each(|slice| bytes.extend_from_slice(&slice.bytes()[..slice.size().min(space - bytes.len())]));
        let count = bytes.len();
        self.ends.get_mut(&id).expect("an open socket").wants_writable = count < slices.iter().map(|slice| slice.size()).sum();
        let first_size = if self.random.below(4) == 0 { self.random.below(count as u64) as usize } else { count };
        let rest = bytes.split_off(first_size);
        [bytes, rest].into_iter().filter(|segment| !segment.is_empty()).for_each(|segment| self.transmit(id ^ 1, segment));
        count
    }
}

impl Sockets for ShardSockets {
    fn watch(&mut self, socket: SocketId, number: SocketNumber) -> IoResult<()> {
        self.network.0.borrow_mut().ends.get_mut(&socket.0).ok_or(IoError::BAD_FILE)?.number = Some(number);
        Ok(())
    }

    fn poll(&mut self, ready: &mut Vec<Readiness>) {
        let state = &mut *self.network.0.borrow_mut();
        let owned = state.ends.iter().filter(|(_, end)| end.owner == self.owner);
        let writable: Vec<i32> = owned.filter(|(id, end)| state.is_writable_again(**id, end)).map(|(id, _)| *id).collect();
        for (id, end) in state.ends.iter_mut().filter(|(_, end)| end.owner == self.owner) {
            let Some(number) = end.number else { continue };
            let (mut is_readable, is_writable) = (false, writable.contains(id));
            while end.arrival_ms(&state.cuts).is_some_and(|due_ms| due_ms <= state.now_ms) {
                let (_, bytes) = end.in_transit.pop_front().expect("a segment is due");
                (end.has_ended, is_readable) = (bytes.is_empty(), true);
                end.arrived.extend(bytes);
            }
            end.wants_writable &= !is_writable;
            ready.extend((is_readable || is_writable).then_some(Readiness {
                number,
                is_readable,
                is_writable,
                has_ended: end.has_ended,
            }));
        }
    }

    fn receive(&mut self, receives: &mut [Receive]) {
        let state = &mut *self.network.0.borrow_mut();
        for receive in receives {
            let end = state.ends.get_mut(&receive.socket.0).expect("an open socket");
            let count = receive.target.size().min(end.arrived.len());
            receive.target.write(0, &end.arrived.make_contiguous()[..count]);
            end.arrived.drain(..count);
            end.unread_size -= count;
            receive.result = if count > 0 || end.has_ended { Ok(count) } else { Err(IoError::WOULD_BLOCK) };
        }
    }

    fn send(&mut self, slices: &[SharedSlice], sends: &mut [Send]) {
        for send in sends {
            assert!((1..=crate::io::IOV_MAX).contains(&send.slices.len()), "a send of {} slices", send.slices.len());
            send.result = Ok(self.network.0.borrow_mut().send(send.socket.0, &slices[send.slices.clone()]));
        }
    }

    fn close(&mut self, socket: SocketId) {
        let state = &mut *self.network.0.borrow_mut();
        state.ends.remove(&socket.0).expect("an open socket");
        state.transmit(socket.0 ^ 1, Vec::new());
    }

    fn has_pending_events(&self) -> bool {
        false
    }

    fn wakeup_fd(&self) -> Option<RawFd> {
        None
    }

    fn name(&self) -> &'static str {
        "sim"
    }

    fn system_calls(&self) -> u64 {
        0
    }

    // Replication is given connected sockets, and uses none of the following.

    fn listen(&mut self, _: SocketAddr, _: bool, _: SocketNumber) -> IoResult<(SocketId, SocketAddr)> {
        Err(IoError::INVALID)
    }

    fn set_buffers(&mut self, _: SocketId, _: BufferSizes) -> IoResult<()> {
        Err(IoError::INVALID)
    }

    fn is_blocked_by_reader(&mut self, _: SocketId) -> bool {
        true
    }

    fn accept(&mut self, _: SocketId) -> IoResult<(SocketId, SocketAddr)> {
        Err(IoError::INVALID)
    }

    fn adopt(&mut self, _: OwnedFd) -> IoResult<SocketId> {
        Err(IoError::INVALID)
    }

    fn send_spans(&mut self, sends: &mut [SendSpan]) {
        sends.iter_mut().for_each(|send| send.result = Err(IoError::INVALID));
    }

    fn shutdown_write(&mut self, socket: SocketId) {
        self.network.0.borrow_mut().transmit(socket.0 ^ 1, Vec::new());
    }

    fn detach(&mut self, _: SocketId) -> Option<OwnedFd> {
        None
    }

    fn wait(&mut self, _: i32) {}
}
