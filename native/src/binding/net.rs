//! Exports a listener's native sockets to the thread that opened them. Each wake-up costs two N-API calls, `tick` and
//! `flush`. Work that needs no JavaScript is done before JavaScript is woken, which often makes waking it unnecessary (see
//! `watch`).
//!
//! Runs on its data thread, next to the store. JavaScript must keep the memory it provided alive until `release`: the
//! receive pool, the rings, and each oversize buffer until it is returned.
//!
//! `tick` returns the socket events, such as a received frame, and `flush` sends the responses. `net_abi.rs` describes how both
//! are encoded. Frames are received into the *pool*. For a frame that is too large for it, JavaScript is asked for an *oversize
//! buffer*. A *ring* is shared memory that carries batches to a *store*, the storage engine of one thread. The *fast path* is the
//! Rust code that serves routine produce and fetch requests without entering JavaScript.

use super::borrowed_array::BorrowedArray;
use super::clocks::Clocks;
use super::connection_limiter::{BindingConnectionLimiter, address_of};
use super::event_abi::exact;
use super::failure::{BindingFailure, FailureCode};
use super::fast_path::{BindingFastPath, BindingFastPathOptions, BindingMessageLimits, DriverSlot};
use super::net_abi::{
    COMMAND_WORDS, FLUSHED_HEADER_WORDS, NET_EVENT_WORDS, NET_HEADER_WORDS, NOTHING_FLUSHED, PART_WORDS, apply_commands, encode,
    encode_flushed,
};
use super::poll::Source;
use super::shared_memory::SharedMemory;
use super::store::BindingStore;
use super::tls::credentials_of;
use super::wakeup::BindingWakeup;
use super::{guarded, guarded_result};
use crate::fast_path::MessageLimits;
use crate::io::open_sockets;
use crate::io::socket::tls::{ClientAuth, TlsCredentials, TlsSockets};
use crate::io::socket::{BufferSizes, OpenedSockets, Sockets, SocketsChoice, is_address_in_use};
use crate::net::{ConnectionLimiter, Framing, Net, NetEvent, NetSettings, SendChunk, TlsListener, Unfinished};
use napi::bindgen_prelude::{Either, Env, Function, Uint8Array};
use napi_derive::napi;
use std::cell::{Cell, RefCell, RefMut};
use std::net::{IpAddr, SocketAddr};
use std::rc::Rc;
use std::sync::Arc;

#[napi(object)]
pub struct BindingNetOptions {
    #[napi(ts_type = "'auto' | 'uring' | 'epoll'")]
    pub sockets: String,
    #[napi(ts_type = "'kafka' | 'websocket'")]
    pub framing: String,
    pub frame_size_max: u32,
    pub chunk_size: u32,
    pub in_flight_max: u32,
    pub tick_size_max: u32,
    pub idle_ms: f64,
    pub slow_frame_ms: f64,
    pub linger_ms: f64,
    pub unsent_max: f64,
    pub unsent_total_max: f64,
    /// The id of the TLS credentials. Without them, all listeners are plain.
    pub credentials_id: Option<u32>,
    pub handshake_ms: f64,
}

/// A TLS handshake that failed or timed out.
#[napi(object, js_name = "HandshakeFailure")]
pub struct BindingHandshakeFailure {
    pub address: String,
    pub reason: String,
}

/// A listening socket.
#[napi(object, js_name = "Listener")]
pub struct BindingListener {
    /// Identifies the listener in events.
    pub index: u32,
    pub host: String,
    pub port: u32,
}

/// Cumulative counters since the sockets were opened. Sizes are in bytes.
#[napi(object, js_name = "NetCounters")]
pub struct BindingNetCounters {
    /// Number of N-API calls into this object.
    pub native_calls: f64,
    pub system_calls: f64,
    pub ticks: f64,
    pub accepted: f64,
    pub rejected: f64,
    pub closed: f64,
    pub frames: f64,
    pub received_size: f64,
    pub sent_size: f64,
    /// The part of the sent bytes that was sent from files.
    pub file_size: f64,
    pub receives: f64,
    pub sends: f64,
    /// Inbound bytes copied because a partial frame moved to a larger receive buffer.
    pub moved_size: f64,
    /// Outbound bytes copied because a socket did not accept them.
    pub buffered_size: f64,
    /// Number of times a connection waited for receive memory.
    pub waits: f64,
    pub pool_used: f64,
    /// Connections currently waiting for receive memory.
    pub waiting: u32,
    /// Sockets whose send buffer is full.
    pub full_sockets: u32,
    /// Full sockets that are waiting only for their peer to read. Approximate if there are many.
    pub unread_sockets: u32,
}

/// A connection's traffic since the last `mark_traffic`.
#[napi(object, js_name = "ConnectionTraffic")]
pub struct BindingConnectionTraffic {
    pub connection: f64,
    pub address: String,
    pub received: f64,
    pub sent: f64,
    /// How long the socket has accepted none of its pending output, or 0 if none is pending.
    pub blocked_ms: f64,
}

#[napi]
pub struct BindingNet {
    /// `None` after `release`. Shared with this thread's event loop, which polls it between calls from JavaScript.
    pub(super) net: Rc<RefCell<Option<Net>>>,
    clocks: Rc<Cell<Clocks>>,
    pub(super) driver: DriverSlot,
    /// The fast-path driver, if these sockets serve WebSocket clients.
    pub(super) messages_driver: DriverSlot,
    name: &'static str,
    fallback_reason: Option<String>,
    credentials: Option<Arc<TlsCredentials>>,
    events: Vec<NetEvent>,
    pub(super) parts: Vec<SendChunk>,
    pub(super) unfinished: Vec<Unfinished>,
    pub(super) native_calls: u64,
}

/// Opens the socket layer. `pool` is all the memory that frames are received into, apart from oversize buffers.
#[napi]
pub fn open_net(
    options: BindingNetOptions,
    pool: SharedMemory,
    limiter: &BindingConnectionLimiter,
) -> Either<BindingNet, BindingFailure> {
    guarded_result(|| open(&options, pool, limiter.share()))
}

fn open(options: &BindingNetOptions, pool: SharedMemory, limiter: Arc<ConnectionLimiter>) -> Result<BindingNet, BindingFailure> {
    let choice = match options.sockets.as_str() {
        "auto" => SocketsChoice::Auto,
        "uring" => SocketsChoice::Uring,
        "epoll" => SocketsChoice::Epoll,
        other => {
            return Err(BindingFailure::wrong_setting(format!("unknown socket backend {other}: expected auto, uring or epoll")));
        }
    };
    let framing = match options.framing.as_str() {
        "kafka" => Framing::Kafka,
        "websocket" => Framing::WebSocket,
        other => return Err(BindingFailure::wrong_setting(format!("unknown framing {other}: expected kafka or websocket"))),
    };
    let settings = NetSettings {
        framing,
        frame_size_max: options.frame_size_max,
        chunk_size: options.chunk_size as usize,
        in_flight_max: options.in_flight_max,
        tick_size_max: options.tick_size_max as usize,
        idle_ms: options.idle_ms as u64,
        slow_frame_ms: options.slow_frame_ms as u64,
        handshake_ms: options.handshake_ms as u64,
        linger_ms: options.linger_ms as u64,
        unsent_max: options.unsent_max as usize,
        unsent_total_max: options.unsent_total_max as usize,
    };
    let OpenedSockets { sockets, fallback_reason } =
        open_sockets(choice).map_err(|why| BindingFailure::new(FailureCode::NoIo, why))?;
    let name = sockets.name();
    let released = || BindingFailure::wrong_setting("the TLS credentials have been released");
    let credentials = options.credentials_id.map(|id| credentials_of(id).ok_or_else(released)).transpose()?;
    let sockets: Box<dyn Sockets> = if credentials.is_some() { Box::new(TlsSockets::over(sockets)) } else { sockets };
    // SAFETY: JavaScript keeps the pool alive until `release`.
    let net = Net::new(sockets, settings, unsafe { pool.slice() }, limiter).map_err(BindingFailure::wrong_setting)?;
    Ok(BindingNet {
        net: Rc::new(RefCell::new(Some(net))),
        clocks: Rc::new(Cell::new(Clocks::synced(0.0, 0.0))),
        driver: DriverSlot::default(),
        messages_driver: DriverSlot::default(),
        name,
        fallback_reason,
        credentials,
        events: Vec::new(),
        parts: Vec::new(),
        unfinished: Vec::new(),
        native_calls: 1,
    })
}

#[napi]
impl BindingNet {
    pub(super) fn enter(&mut self) -> Option<RefMut<'_, Net>> {
        self.native_calls += 1;
        RefMut::filter_map(self.net.borrow_mut(), Option::as_mut).ok()
    }

    /// Does nothing after `release`.
    pub(super) fn change(&mut self, change: impl FnOnce(&mut Net)) {
        guarded(|| self.enter().as_deref_mut().map(change));
    }

    fn tls_listener(&self, client_auth: &str) -> Result<TlsListener, String> {
        let client_auth = match client_auth {
            "none" => ClientAuth::None,
            "requested" => ClientAuth::Requested,
            "required" => ClientAuth::Required,
            other => return Err(format!("unknown client authentication {other}: expected none, requested or required")),
        };
        Ok(TlsListener { credentials: self.credentials.clone().ok_or("a TLS listener needs credentials")?, client_auth })
    }

    #[napi(getter, ts_return_type = "'uring' | 'epoll'")]
    pub fn sockets(&self) -> String {
        self.name.to_owned()
    }

    /// Why the preferred socket backend is not in use.
    #[napi(getter)]
    pub fn fallback_reason(&self) -> Option<String> {
        self.fallback_reason.clone()
    }

    /// Listens on an IP address. Host names are not resolved, and port 0 picks a free port. With `client_auth`, the
    /// listener uses TLS.
    #[napi]
    pub fn listen(
        &mut self,
        host: String,
        port: u32,
        shares_port: bool,
        #[napi(ts_arg_type = "'none' | 'requested' | 'required' | undefined")] client_auth: Option<String>,
    ) -> Either<BindingListener, BindingFailure> {
        guarded_result(|| {
            let tls = client_auth.map(|mode| self.tls_listener(&mode)).transpose().map_err(BindingFailure::wrong_setting)?;
            let mut net = self.enter().ok_or_else(BindingFailure::closed)?;
            let (Ok(ip), Ok(port)) = (host.parse::<IpAddr>(), u16::try_from(port)) else {
                return Err(BindingFailure::wrong_setting(format!(
                    "cannot listen on {host}:{port}: not a valid IP address and port"
                )));
            };
            let address = SocketAddr::new(ip, port);
            let listening = match tls {
                Some(tls) => net.listen_tls(address, shares_port, tls),
                None => net.listen(address, shares_port),
            };
            match listening {
                Ok((index, bound)) => Ok(BindingListener { index, host: bound.ip().to_string(), port: u32::from(bound.port()) }),
                Err(error) if is_address_in_use(error) => {
                    Err(BindingFailure::new(FailureCode::InUse, format!("{address} is in use by another listener")))
                }
                Err(error) => Err(BindingFailure::io(&format!("listen on {address}"), error)),
            }
        })
    }

    /// Sets the kernel buffer sizes of a listener's future connections. An absent size leaves the choice to the kernel.
    /// Returns a failure if the kernel rejects them.
    #[napi]
    pub fn set_buffers(&mut self, listener: u32, receive: Option<u32>, send: Option<u32>) -> Option<BindingFailure> {
        guarded(|| {
            let Some(mut net) = self.enter() else { return Some(BindingFailure::closed()) };
            let sized = net.set_buffers(listener, BufferSizes { receive, send });
            sized.err().map(|error| BindingFailure::io("set socket buffer sizes", error))
        })
    }

    /// Runs one tick: applies the commands, then fills `words` with events in the layout described in `net_abi.rs`.
    #[napi]
    pub fn tick(&mut self, monotonic_ms: f64, mut commands: BorrowedArray, commands_count: u32, mut words: BorrowedArray) {
        guarded(|| {
            self.native_calls += 1;
            self.clocks.set(Clocks::synced(monotonic_ms, 0.0));
            let (header, body) = words.words().split_at_mut(NET_HEADER_WORDS);
            header.copy_from_slice(&[0.0, 0.0, -1.0, 0.0, 0.0, 0.0]);
            let driver = self.driver.borrow().clone();
            let events_max = body.len() / NET_EVENT_WORDS;
            let has_more = {
                let Some(net) = &mut *self.net.borrow_mut() else { return };
                apply_commands(net, driver.as_deref(), &commands.words()[..commands_count as usize * COMMAND_WORDS]);
                net.tick(monotonic_ms as u64, events_max, &mut self.events)
            };
            let has_more = driver.as_ref().map_or(has_more, |driver| driver.dispatch(has_more, events_max, &mut self.events));
            let messages_driver = self.messages_driver.borrow().clone();
            let has_more = messages_driver
                .as_ref()
                .map_or(has_more, |driver| driver.dispatch_messages(has_more, events_max, &mut self.events));
            let Some(net) = &mut *self.net.borrow_mut() else { return };
            header[0] = self.events.len() as f64;
            header[1] = f64::from(u8::from(has_more));
            header[2] = net.deadline_ms().map_or(-1.0, exact);
            header[3] = exact(net.buffered_memory() as u64);
            header[4] = exact(net.connections_count() as u64);
            let rejections = driver.map(|driver| {
                let fast_path = driver.fast_path.borrow();
                fast_path.kafka.produces.rejections_count() + fast_path.forwarding_events_count()
            });
            let rejections =
                rejections.or_else(|| messages_driver.map(|driver| driver.fast_path.borrow().messages.js_tasks_count()));
            header[5] = exact(rejections.unwrap_or(0) as u64);
            let events = self.events.drain(..).map(|event| net.unmasked(event));
            events.zip(body.as_chunks_mut::<NET_EVENT_WORDS>().0).for_each(|(event, words)| encode(event, words));
        });
    }

    /// Sends the parts queued during a tick, then applies the commands. `words` must have space for every connection among
    /// the parts.
    #[napi]
    #[allow(clippy::too_many_arguments)] // Everything is passed in a single N-API call.
    pub fn flush(
        &mut self,
        mut parts: BorrowedArray,
        parts_count: u32,
        scratch: SharedMemory,
        views: Vec<SharedMemory>,
        mut commands: BorrowedArray,
        commands_count: u32,
        mut words: BorrowedArray,
    ) {
        guarded(|| {
            self.native_calls += 1;
            words.words()[..FLUSHED_HEADER_WORDS].copy_from_slice(&NOTHING_FLUSHED);
            let driver = self.driver.borrow().clone();
            {
                let Some(net) = &mut *self.net.borrow_mut() else { return };
                let queued = parts.words().as_chunks::<PART_WORDS>().0.iter().take(parts_count as usize);
                for &[connection, source, position, size, kind] in queued {
                    // SAFETY: `flush` keeps no slice, and the parts are cleared before this call returns.
                    let slice = unsafe { memory_of(source, scratch, &views).slice() }.sub_slice(position as usize, size as usize);
                    self.parts.push(SendChunk { connection: connection as u64, source: slice.into(), is_owned: kind != 0.0 });
                }
                self.unfinished.clear();
                net.flush(&self.parts, &mut self.unfinished);
                self.parts.clear();
                apply_commands(net, driver.as_deref(), &commands.words()[..commands_count as usize * COMMAND_WORDS]);
            }
            let has_js_work = driver.is_some_and(|driver| driver.run_deferred());
            let Some(net) = &mut *self.net.borrow_mut() else { return };
            encode_flushed(net, has_js_work, &self.unfinished, words.words());
        });
    }

    /// Interrupts the buffered sends from this file. The next tick reports how much of each is left.
    #[napi]
    pub fn revoke_file(&mut self, file: f64) {
        self.change(|net| net.revoke_file(file as u64));
    }

    /// Supplies a requested oversize buffer. Returns false if it is no longer needed.
    #[napi]
    pub fn grant_oversize_buffer(&mut self, buffer_id: f64, memory: SharedMemory) -> bool {
        // SAFETY: JavaScript keeps the buffer alive until it is returned.
        guarded(|| self.enter().is_some_and(|mut net| net.grant_oversize(buffer_id as u64, unsafe { memory.slice() })))
    }

    /// Returns, once and in printable form, the first bytes sent by a connection that was closed for malformed input.
    #[napi]
    pub fn take_malformed_prefix(&mut self, connection: f64) -> Option<String> {
        guarded(|| self.enter()?.take_malformed_sample(connection as u64))
    }

    /// The address of the connection most recently rejected by a connection limit.
    #[napi]
    pub fn last_rejected(&mut self) -> Option<String> {
        guarded(|| self.enter()?.last_rejected().map(|address| address.to_string()))
    }

    #[napi]
    pub fn peer(&mut self, connection: f64) -> Option<String> {
        guarded(|| self.enter()?.peer(connection as u64).map(|peer| peer.to_string()))
    }

    /// The verified certificate of the connection's client, in DER format.
    #[napi]
    pub fn peer_certificate(&mut self, connection: f64) -> Option<Uint8Array> {
        guarded(|| self.enter()?.peer_certificate(connection as u64).map(|bytes| bytes.to_vec().into()))
    }

    /// Takes the details of the oldest failed TLS handshake. Only the first few of a burst are kept.
    #[napi]
    pub fn take_handshake_failure(&mut self) -> Option<BindingHandshakeFailure> {
        guarded(|| {
            let (address, reason) = self.enter()?.take_handshake_failure()?;
            Some(BindingHandshakeFailure { address: address.to_string(), reason })
        })
    }

    #[napi]
    pub fn set_admin_listener(&mut self, listener: u32) {
        self.change(|net| net.set_admin_listener(listener));
    }

    #[napi]
    pub fn require_login(&mut self, listener: u32, frame_size_max: u32) {
        self.change(|net| net.require_login(listener, frame_size_max));
    }

    #[napi]
    pub fn set_muted(&mut self, connection: f64, is_muted: bool) {
        self.change(|net| net.set_muted(connection as u64, is_muted));
    }

    #[napi]
    pub fn on_login(&mut self, connection: f64, is_visitor: bool) -> bool {
        guarded(|| self.enter().is_none_or(|mut net| net.on_login(connection as u64, is_visitor)))
    }

    #[napi]
    pub fn limit_visitor(&mut self, connection: f64, frame_size_max: u32) {
        self.change(|net| net.limit_visitor(connection as u64, frame_size_max));
    }

    #[napi]
    pub fn set_client_address(&mut self, connection: f64, host: String) {
        self.change(|net| net.set_client_address(connection as u64, address_of(&host)));
    }

    #[napi]
    pub fn mark_traffic(&mut self) {
        self.change(|net| net.mark_traffic());
    }

    /// Returns up to `count_max` connections with the most traffic since the last `mark_traffic`.
    #[napi]
    pub fn heaviest(&mut self, count_max: u32) -> Vec<BindingConnectionTraffic> {
        guarded(|| {
            let uses = self.enter().map_or_else(Vec::new, |net| net.heaviest(count_max as usize));
            let traffic = uses.into_iter().map(|one| BindingConnectionTraffic {
                connection: one.connection as f64,
                address: one.peer.to_string(),
                received: exact(one.received),
                sent: exact(one.sent),
                blocked_ms: exact(one.blocked_ms),
            });
            traffic.collect()
        })
    }

    /// Opens the fast path between these sockets and the stores of all threads. `rings` holds, for each shard, its batch ring
    /// and then the ring of what it follows as a replica.
    #[napi]
    pub fn open_fast_path(
        &mut self,
        store: &BindingStore,
        rings: Vec<Vec<SharedMemory>>,
        options: BindingFastPathOptions,
    ) -> Either<BindingFastPath, String> {
        guarded_result(|| {
            let fast_path = BindingFastPath::open(&options, &rings, Rc::clone(&self.net), store)?;
            *self.driver.borrow_mut() = Some(Rc::clone(&fast_path.driver));
            *store.driver.borrow_mut() = Some(Rc::clone(&fast_path.driver));
            Ok(fast_path)
        })
    }

    /// Lets `fast_path` also serve the eligible messages of these WebSocket clients.
    #[napi]
    pub fn join_fast_path(&mut self, fast_path: &BindingFastPath, limits: BindingMessageLimits) {
        guarded(|| {
            *fast_path.driver.web_sockets.borrow_mut() = Rc::clone(&self.net);
            fast_path.driver.fast_path.borrow_mut().messages.limits = MessageLimits {
                size_max: limits.size_max as usize,
                requests_max: limits.requests_max as usize,
                in_flight_size_max: limits.in_flight_size_max as usize,
            };
            *self.messages_driver.borrow_mut() = Some(Rc::clone(&fast_path.driver));
        });
    }

    /// Calls back when a tick has work to do. Work that needs no JavaScript is done first, whether or not the callback follows.
    #[napi]
    pub fn watch(&mut self, env: Env, callback: Function<(), ()>) -> Either<BindingWakeup, String> {
        guarded_result(|| {
            let descriptor =
                self.enter().and_then(|mut net| net.sockets().wakeup_fd()).ok_or("the sockets have been released")?;
            let (net, clocks) = (Rc::downgrade(&self.net), Rc::clone(&self.clocks));
            let (driver, messages_driver) = (Rc::clone(&self.driver), Rc::clone(&self.messages_driver));
            let poll_io = move || {
                let now = clocks.get().now();
                let is_needed = |net: &mut Net| net.poll_io(now.monotonic_ms);
                let is_needed = net.upgrade().is_some_and(|net| net.borrow_mut().as_mut().is_some_and(is_needed));
                let driver = driver.borrow().clone().or_else(|| messages_driver.borrow().clone());
                driver.map_or(is_needed, |driver| driver.run())
            };
            BindingWakeup::start(env, Source::epoll(descriptor)?, callback, Some(Box::new(poll_io)))
        })
    }

    /// When the connection last received a byte, in monotonic milliseconds.
    #[napi]
    pub fn last_received_ms(&mut self, connection: f64) -> f64 {
        guarded(|| self.enter().map_or(0.0, |net| exact(net.last_received_ms(connection as u64))))
    }

    #[napi]
    pub fn counters(&mut self) -> Option<BindingNetCounters> {
        guarded(|| {
            let native_calls = self.native_calls + 1;
            let mut net = self.enter()?;
            let full = net.full_sockets();
            let (counters, system_calls) = (net.counters(), net.sockets().system_calls());
            let pool = net.pool();
            Some(BindingNetCounters {
                native_calls: exact(native_calls),
                system_calls: exact(system_calls),
                ticks: exact(counters.ticks),
                accepted: exact(counters.accepted),
                rejected: exact(counters.rejected),
                closed: exact(counters.closed),
                frames: exact(counters.frames),
                received_size: exact(counters.received_size),
                sent_size: exact(counters.sent_size),
                file_size: exact(counters.file_size),
                receives: exact(counters.receives),
                sends: exact(counters.sends),
                moved_size: exact(counters.moved_size),
                buffered_size: exact(counters.buffered_size),
                waits: exact(counters.waits),
                pool_used: exact(pool.used() as u64),
                waiting: net.waiting_count() as u32,
                full_sockets: full.count as u32,
                unread_sockets: full.blocked_by_reader as u32,
            })
        })
    }

    /// Closes every socket immediately and drops all references to JavaScript's memory.
    #[napi]
    pub fn release(&mut self) {
        guarded(|| {
            self.native_calls += 1;
            *self.driver.borrow_mut() = None;
            *self.messages_driver.borrow_mut() = None;
            *self.net.borrow_mut() = None;
        });
    }
}

/// Resolves a part's source number to its memory region.
pub(super) fn memory_of(source: f64, scratch: SharedMemory, views: &[SharedMemory]) -> SharedMemory {
    match source as i64 {
        0 => scratch,
        view => views[(-1 - view) as usize],
    }
}
