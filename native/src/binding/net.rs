//! Sockets of the Kafka door, on the thread that opened them: two crossings for each wake-up, `turn` and `flush`. What needs no JavaScript
//! is done before it is woken, and often instead (`watch`).
//!
//! Lives on: its data thread, beside the store. JavaScript keeps the memory that it lent (the pool, rooms until they are returned,
//! rings) until `release`.

use super::clocks::Clocks;
use super::event_words::exact;
use super::express::{BindingExpress, BindingExpressOptions, BindingMessageLimits, Lane, LaneSlot};
use super::failure::BindingFailure;
use super::guarded;
use super::guests::BindingGuests;
use super::lent_words::LentWords;
use super::net_words::{
    encode, encode_flushed, obey, COMMAND_WORDS, FLUSHED_HEADER_WORDS, NET_EVENT_WORDS, NET_HEADER_WORDS, NOTHING_FLUSHED,
    PART_OF_FILE, PART_WORDS,
};
use super::shared_memory::SharedMemory;
use super::store::BindingStore;
use super::wakeup::BindingWakeup;
use crate::express::MessageLimits;
use crate::io::sockets::{is_address_in_use, open_sockets, BufferSizes, OpenedSockets, Sockets, SocketsChoice};
use crate::io::{FileSpan, Piece};
use crate::net::{Framing, Guests, Net, NetEvent, NetSettings, Part, Source, Unfinished};
use napi::bindgen_prelude::{Either, Env, Function};
use napi_derive::napi;
use std::cell::{Cell, RefCell, RefMut};
use std::net::{IpAddr, SocketAddr};
use std::rc::Rc;
use std::sync::Arc;

#[napi(object)]
pub struct BindingNetOptions {
    /// "auto", "uring" or "epoll".
    pub sockets: String,
    /// "kafka" or "websocket".
    pub framing: String,
    pub frame_size_max: u32,
    pub chunk_size: u32,
    pub in_flight_max: u32,
    pub turn_size_max: u32,
    pub idle_ms: f64,
    pub slow_frame_ms: f64,
    pub linger_ms: f64,
    pub kept_max: f64,
    pub kept_total_max: f64,
}

#[napi(object)]
pub struct BindingListener {
    /// By which events name it.
    pub index: u32,
    pub host: String,
    pub port: u32,
}

#[napi(object)]
pub struct BindingNetCounters {
    /// Calls from JavaScript into this net.
    pub crossings: f64,
    pub system_calls: f64,
    pub turns: f64,
    pub accepted: f64,
    pub refused: f64,
    pub closed: f64,
    pub frames: f64,
    pub received_size: f64,
    pub sent_size: f64,
    pub file_size: f64,
    pub trailed_size: f64,
    pub receives: f64,
    pub sends: f64,
    pub moved_size: f64,
    pub kept_size: f64,
    pub waits: f64,
    pub pool_used: f64,
    pub pool_used_max: f64,
    pub waiting: u32,
    pub full_sockets: u32,
    pub unread_sockets: u32,
}

/// What a connection has moved since the last mark.
#[napi(object)]
pub struct BindingConnectionUse {
    pub connection: f64,
    pub address: String,
    pub received: f64,
    pub sent: f64,
    /// So long its socket has taken nothing of what waits for it.
    pub blocked_ms: f64,
}

pub type ThreadNet = Net<Box<dyn Sockets>>;

#[napi]
pub struct BindingNet {
    /// None once it was released. Shared with the event loop of this thread, which pumps it between calls from JavaScript.
    pub(super) net: Rc<RefCell<Option<ThreadNet>>>,
    clocks: Rc<Cell<Clocks>>,
    pub(super) lane: LaneSlot,
    /// As above, for messages of WebSocket clients.
    pub(super) messages_lane: LaneSlot,
    name: &'static str,
    fallback_reason: Option<String>,
    /// Rings and the like, by number less one.
    pub(super) memories: Vec<SharedMemory>,
    events: Vec<NetEvent>,
    pub(super) parts: Vec<Part>,
    pub(super) unfinished: Vec<Unfinished>,
    pub(super) crossings: u64,
}

/// `pool` is all the memory that frames are received into, rooms left out.
#[napi]
pub fn open_net(options: BindingNetOptions, pool: SharedMemory, guests: &BindingGuests) -> Either<BindingNet, BindingFailure> {
    guarded(|| match open(&options, pool, guests.share()) {
        Ok(net) => Either::A(net),
        Err(failure) => Either::B(failure),
    })
}

fn open(options: &BindingNetOptions, pool: SharedMemory, guests: Arc<Guests>) -> Result<BindingNet, BindingFailure> {
    let choice = match options.sockets.as_str() {
        "auto" => SocketsChoice::Auto,
        "uring" => SocketsChoice::Uring,
        "epoll" => SocketsChoice::Epoll,
        other => return Err(BindingFailure::new("wrong-setting", format!("no sockets by {other}"))),
    };
    let framing = match options.framing.as_str() {
        "kafka" => Framing::Kafka,
        "websocket" => Framing::WebSocket,
        other => return Err(BindingFailure::new("wrong-setting", format!("nobody speaks {other}"))),
    };
    let settings = NetSettings {
        framing,
        frame_size_max: options.frame_size_max,
        chunk_size: options.chunk_size as usize,
        in_flight_max: options.in_flight_max,
        turn_size_max: options.turn_size_max as usize,
        idle_ms: options.idle_ms as u64,
        slow_frame_ms: options.slow_frame_ms as u64,
        linger_ms: options.linger_ms as u64,
        kept_max: options.kept_max as usize,
        kept_total_max: options.kept_total_max as usize,
    };
    let OpenedSockets { sockets, fallback_reason } = open_sockets(choice).map_err(|why| BindingFailure::new("no-io", why))?;
    let name = sockets.name();
    let net = Net::new(sockets, settings, piece_of(pool), guests).map_err(|why| BindingFailure::new("wrong-setting", why))?;
    Ok(BindingNet {
        net: Rc::new(RefCell::new(Some(net))),
        clocks: Rc::new(Cell::new(Clocks::told(0.0, 0.0))),
        lane: LaneSlot::default(),
        messages_lane: LaneSlot::default(),
        name,
        fallback_reason,
        memories: Vec::new(),
        events: Vec::new(),
        parts: Vec::new(),
        unfinished: Vec::new(),
        crossings: 1,
    })
}

pub(super) fn piece_of(memory: SharedMemory) -> Piece {
    let size = u32::try_from(memory.size()).expect("a view of less than 4 GiB");
    // SAFETY: JavaScript keeps the memory as the head of this file says, and writes it only where frames are not received to.
    unsafe { Piece::from_raw(memory.pointer(), size) }
}

#[napi]
impl BindingNet {
    fn crossed(&mut self) -> Option<RefMut<'_, ThreadNet>> {
        self.crossings += 1;
        RefMut::filter_map(self.net.borrow_mut(), Option::as_mut).ok()
    }

    /// "uring" or "epoll".
    #[napi(getter)]
    pub fn sockets(&self) -> String {
        self.name.to_owned()
    }

    /// Why they are not the kind that is preferred.
    #[napi(getter)]
    pub fn fallback_reason(&self) -> Option<String> {
        self.fallback_reason.clone()
    }

    /// On an address, not a name. Port 0 picks a free one.
    #[napi]
    pub fn listen(&mut self, host: String, port: u32, shares_port: bool) -> Either<BindingListener, BindingFailure> {
        guarded(|| {
            let Some(mut net) = self.crossed() else { return Either::B(BindingFailure::closed()) };
            let address = match (host.parse::<IpAddr>(), u16::try_from(port)) {
                (Ok(ip), Ok(port)) => SocketAddr::new(ip, port),
                _ => return Either::B(BindingFailure::new("wrong-setting", format!("{host}:{port} is no address to listen on"))),
            };
            match net.listen(address, shares_port) {
                Ok((index, bound)) => {
                    Either::A(BindingListener { index, host: bound.ip().to_string(), port: u32::from(bound.port()) })
                }
                Err(error) if is_address_in_use(error) => {
                    Either::B(BindingFailure::new("in-use", format!("{address} is in use by another listener")))
                }
                Err(error) => Either::B(BindingFailure::io(&format!("listen on {address}"), error)),
            }
        })
    }

    /// Of a listener's later connections, in the kernel; absent: as much as it finds right. Why not, if it is refused.
    #[napi]
    pub fn set_buffers(&mut self, listener: u32, receive: Option<u32>, send: Option<u32>) -> Option<BindingFailure> {
        guarded(|| {
            let Some(mut net) = self.crossed() else { return Some(BindingFailure::closed()) };
            let sized = net.set_buffers(listener, BufferSizes { receive, send });
            sized.err().map(|error| BindingFailure::io("size the buffers of sockets", error))
        })
    }

    /// One round of work: obeys the commands, then fills `words` as net_words.rs draws it.
    #[napi]
    pub fn turn(&mut self, monotonic_ms: f64, mut commands: LentWords, commands_count: u32, mut words: LentWords) {
        guarded(|| {
            self.crossings += 1;
            self.clocks.set(Clocks::told(monotonic_ms, 0.0));
            let (header, room) = words.words().split_at_mut(NET_HEADER_WORDS);
            header.copy_from_slice(&[0.0, 0.0, -1.0, 0.0, 0.0, 0.0]);
            let lane = self.lane.borrow().clone();
            let events_max = room.len() / NET_EVENT_WORDS;
            let has_more = {
                let Some(net) = &mut *self.net.borrow_mut() else { return };
                obey(net, lane.as_deref(), &commands.words()[..commands_count as usize * COMMAND_WORDS]);
                net.turn(monotonic_ms as u64, events_max, &mut self.events)
            };
            let has_more = lane.as_ref().map_or(has_more, |lane| lane.sort(has_more, events_max, &mut self.events));
            let messages_lane = self.messages_lane.borrow().clone();
            let has_more =
                messages_lane.as_ref().map_or(has_more, |lane| lane.sort_messages(has_more, events_max, &mut self.events));
            let Some(net) = &mut *self.net.borrow_mut() else { return };
            header[0] = self.events.len() as f64;
            header[1] = f64::from(u8::from(has_more));
            header[2] = net.deadline_ms().map_or(-1.0, exact);
            header[3] = exact(net.kept_memory() as u64);
            header[4] = exact(net.connections_count() as u64);
            let refused = lane.map(|lane| lane.express.borrow().refusals_count());
            let refused = refused.or_else(|| messages_lane.map(|lane| lane.express.borrow().messages.refusals_count()));
            header[5] = exact(refused.unwrap_or(0) as u64);
            let events = self.events.drain(..).map(|event| net.unmasked(event));
            events.zip(room.chunks_exact_mut(NET_EVENT_WORDS)).for_each(|(event, words)| encode(event, words));
        });
    }

    /// Sends the parts of a turn, then obeys the commands; `words` has room for every connection among the parts.
    #[napi]
    #[allow(clippy::too_many_arguments)] // One crossing, whatever has to cross.
    pub fn flush(
        &mut self,
        mut parts: LentWords,
        parts_count: u32,
        scratch: SharedMemory,
        views: Vec<SharedMemory>,
        mut commands: LentWords,
        commands_count: u32,
        mut words: LentWords,
    ) {
        guarded(|| {
            self.crossings += 1;
            words.words()[..FLUSHED_HEADER_WORDS].copy_from_slice(&NOTHING_FLUSHED);
            let lane = self.lane.borrow().clone();
            {
                let Some(net) = &mut *self.net.borrow_mut() else { return };
                let listed = parts.words().as_chunks::<PART_WORDS>().0.iter().take(parts_count as usize);
                self.parts.clear();
                self.parts.extend(listed.map(|words| part_of(words, scratch, &self.memories, &views)));
                self.unfinished.clear();
                net.flush(&self.parts, &mut self.unfinished);
                obey(net, lane.as_deref(), &commands.words()[..commands_count as usize * COMMAND_WORDS]);
            }
            let has_news = lane.is_some_and(|lane| lane.run_behind());
            let Some(net) = &mut *self.net.borrow_mut() else { return };
            encode_flushed(net, has_news, &self.unfinished, words.words());
        });
    }

    /// What was left to be sent on from this file is not any more: the next turn tells how far that came.
    #[napi]
    pub fn take_back(&mut self, file: f64) {
        guarded(|| {
            if let Some(mut net) = self.crossed() {
                net.take_back(file as u64);
            }
        });
    }

    /// Memory that parts name by the number it gets.
    #[napi]
    pub fn add_memory(&mut self, memory: SharedMemory) -> u32 {
        guarded(|| {
            self.crossings += 1;
            self.memories.push(memory);
            self.memories.len() as u32
        })
    }

    /// False: nobody needs the room any more.
    #[napi]
    pub fn grant_room(&mut self, room: f64, memory: SharedMemory) -> bool {
        guarded(|| self.crossed().is_some_and(|mut net| net.grant_room(room as u64, piece_of(memory))))
    }

    /// What a connection sent that was closed as broken: its first bytes, printable, once.
    #[napi]
    pub fn take_broken(&mut self, connection: f64) -> Option<String> {
        guarded(|| self.crossed()?.take_broken(connection as u64))
    }

    /// The address of the connection that was refused last for the sake of a limit.
    #[napi]
    pub fn last_refused(&mut self) -> Option<String> {
        guarded(|| self.crossed()?.last_refused().map(|address| address.to_string()))
    }

    #[napi]
    pub fn peer(&mut self, connection: f64) -> Option<String> {
        guarded(|| self.crossed()?.peer(connection as u64).map(|peer| peer.to_string()))
    }

    #[napi]
    pub fn mark_traffic(&mut self) {
        guarded(|| {
            if let Some(mut net) = self.crossed() {
                net.mark_traffic();
            }
        });
    }

    /// Of the connections that have moved most since then, at most so many.
    #[napi]
    pub fn heaviest(&mut self, count_max: u32) -> Vec<BindingConnectionUse> {
        guarded(|| {
            let uses = self.crossed().map_or_else(Vec::new, |net| net.heaviest(count_max as usize));
            let told = uses.into_iter().map(|one| BindingConnectionUse {
                connection: one.connection as f64,
                address: one.peer.to_string(),
                received: exact(one.received),
                sent: exact(one.sent),
                blocked_ms: exact(one.blocked_ms),
            });
            told.collect()
        })
    }

    /// From now on plain requests are carried out between this net, the store of its thread and, as far as they produce, those of others.
    /// `rings` lead to the stores, by shard, and are this thread's to write.
    #[napi]
    pub fn open_express(
        &mut self,
        store: &BindingStore,
        rings: Vec<SharedMemory>,
        options: BindingExpressOptions,
    ) -> Either<BindingExpress, String> {
        guarded(|| {
            let net = Rc::clone(&self.net);
            let made = BindingExpress::open(&options, &rings, |express, timer| {
                Lane::new(net, Rc::clone(&store.store), Rc::clone(&store.clocks), express, timer)
            });
            match made {
                Ok((express, lane)) => {
                    *self.lane.borrow_mut() = Some(Rc::clone(&lane));
                    *store.lane.borrow_mut() = Some(lane);
                    Either::A(express)
                }
                Err(reason) => Either::B(reason),
            }
        })
    }

    /// Plain messages of these WebSocket clients are carried out by `express`, too.
    #[napi]
    pub fn join_express(&mut self, express: &BindingExpress, limits: BindingMessageLimits) {
        guarded(|| {
            *express.lane.web_sockets.borrow_mut() = Rc::clone(&self.net);
            express.lane.express.borrow_mut().messages.limits = MessageLimits {
                size_max: limits.size_max as usize,
                requests_max: limits.requests_max as usize,
                in_flight_size_max: limits.in_flight_size_max as usize,
                push_size_max: limits.push_size_max as usize,
            };
            *self.messages_lane.borrow_mut() = Some(Rc::clone(&express.lane));
        });
    }

    /// Calls back when a turn has something to do. What needs no JavaScript is done before, whether it is called or not.
    #[napi]
    pub fn watch(&mut self, env: Env, callback: Function<(), ()>) -> Either<BindingWakeup, String> {
        guarded(|| {
            let Some(descriptor) = self.crossed().and_then(|mut net| net.sockets().wakeup_fd()) else {
                return Either::B("it was released".to_owned());
            };
            let (net, clocks) = (Rc::downgrade(&self.net), Rc::clone(&self.clocks));
            let (lane, messages_lane) = (Rc::clone(&self.lane), Rc::clone(&self.messages_lane));
            let pump = move || {
                let now = clocks.get().now();
                let is_needed = |net: &mut ThreadNet| net.pump(now.monotonic_ms);
                let is_needed = net.upgrade().is_some_and(|net| net.borrow_mut().as_mut().is_some_and(is_needed));
                let lane = lane.borrow().clone().or_else(|| messages_lane.borrow().clone());
                lane.map_or(is_needed, |lane| lane.run())
            };
            BindingWakeup::polled(env, descriptor, callback, Box::new(pump))
        })
    }

    /// When the last byte of a connection came, in monotonic milliseconds.
    #[napi]
    pub fn heard_ms(&mut self, connection: f64) -> f64 {
        guarded(|| self.crossed().map_or(0.0, |net| exact(net.heard_ms(connection as u64))))
    }

    #[napi]
    pub fn counters(&mut self) -> Option<BindingNetCounters> {
        guarded(|| {
            let crossings = self.crossings + 1;
            let mut net = self.crossed()?;
            let full = net.full_sockets();
            let (counters, system_calls) = (net.counters, net.sockets().system_calls());
            let pool = net.pool();
            Some(BindingNetCounters {
                crossings: exact(crossings),
                system_calls: exact(system_calls),
                turns: exact(counters.turns),
                accepted: exact(counters.accepted),
                refused: exact(counters.refused),
                closed: exact(counters.closed),
                frames: exact(counters.frames),
                received_size: exact(counters.received_size),
                sent_size: exact(counters.sent_size),
                file_size: exact(counters.file_size),
                trailed_size: exact(counters.trailed_size),
                receives: exact(counters.receives),
                sends: exact(counters.sends),
                moved_size: exact(counters.moved_size),
                kept_size: exact(counters.kept_size),
                waits: exact(counters.waits),
                pool_used: exact(pool.used() as u64),
                pool_used_max: exact(pool.used_max as u64),
                waiting: net.waiting_count() as u32,
                full_sockets: full.count as u32,
                unread_sockets: full.unread as u32,
            })
        })
    }

    /// Closes every socket at once and lets go of all memory.
    #[napi]
    pub fn release(&mut self) {
        guarded(|| {
            self.crossings += 1;
            *self.lane.borrow_mut() = None;
            *self.messages_lane.borrow_mut() = None;
            *self.net.borrow_mut() = None;
            self.memories.clear();
        });
    }
}

fn part_of(words: &[f64; PART_WORDS], scratch: SharedMemory, memories: &[SharedMemory], views: &[SharedMemory]) -> Part {
    let [connection, source, position, size, kind] = *words;
    if kind == PART_OF_FILE {
        let span = FileSpan { file: source as u64, position: position as u64, size: size as usize };
        return Part { connection: connection as u64, source: Source::File(span), is_owned: false };
    }
    let memory = memory_of(source, scratch, memories, views);
    let piece = piece_of(memory).cut(position as usize, size as usize);
    Part { connection: connection as u64, source: piece.into(), is_owned: kind != 0.0 }
}

/// What a part names as its source.
pub(super) fn memory_of(source: f64, scratch: SharedMemory, memories: &[SharedMemory], views: &[SharedMemory]) -> SharedMemory {
    match source as i64 {
        0 => scratch,
        number if number > 0 => memories[number as usize - 1],
        view => views[(-1 - view) as usize],
    }
}
