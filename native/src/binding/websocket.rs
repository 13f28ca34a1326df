//! The WebSocket-specific methods of `BindingNet` (see `net.rs`): buffered sends, and detaching a connection to hand it to
//! another server.

use super::borrowed_array::BorrowedArray;
use super::guarded;
use super::net::{BindingNet, memory_of};
use super::net_abi::{COMMAND_WORDS, FLUSHED_HEADER_WORDS, NOTHING_FLUSHED, POST_WORDS, apply_commands, encode_flushed};
use super::shared_memory::SharedMemory;
use crate::io::{FileSpan, SharedSlice};
use crate::net::{SendChunk, Source};
use napi::bindgen_prelude::Uint8Array;
use napi_derive::napi;
use std::os::fd::IntoRawFd;

/// The request line and headers of an HTTP request.
#[napi(object, js_name = "RequestHead")]
pub struct BindingRequestHead {
    pub method: String,
    pub target: String,
    /// Alternating lower-case names and values.
    pub headers: Vec<String>,
}

/// Maximum headers per request. Browsers send about twenty.
const HEADERS_MAX: usize = 100;

/// Returns `None` if the bytes are not a complete HTTP/1.1 request head or have too many headers.
#[napi]
pub fn parse_request_head(bytes: &[u8]) -> Option<BindingRequestHead> {
    guarded(|| {
        let mut headers = [httparse::EMPTY_HEADER; HEADERS_MAX];
        let mut request = httparse::Request::new(&mut headers);
        let is_complete = request.parse(bytes).is_ok_and(|parsed| parsed.is_complete());
        if !is_complete || request.version != Some(1) {
            return None;
        }
        let named = request
            .headers
            .iter()
            .flat_map(|header| [header.name.to_ascii_lowercase(), String::from_utf8_lossy(header.value).into_owned()]);
        Some(BindingRequestHead {
            method: request.method?.to_owned(),
            target: request.path?.to_owned(),
            headers: named.collect(),
        })
    })
}

/// A connection detached from the native socket layer.
#[napi(object, js_name = "DetachedSocket")]
pub struct BindingDetachedSocket {
    /// The socket's file descriptor. The caller must close it.
    pub descriptor: i32,
    /// Bytes received after the last frame.
    pub rest: Uint8Array,
}

#[napi]
impl BindingNet {
    /// Executes the queued sends in order, then the commands. `words` must have space for every open connection.
    #[napi]
    #[allow(clippy::too_many_arguments)] // Everything is passed in a single N-API call.
    pub fn send_buffered(
        &mut self,
        mut posts: BorrowedArray,
        posts_count: u32,
        scratch: SharedMemory,
        views: Vec<SharedMemory>,
        mut commands: BorrowedArray,
        commands_count: u32,
        mut words: BorrowedArray,
    ) {
        guarded(|| {
            self.native_calls += 1;
            words.words()[..FLUSHED_HEADER_WORDS].copy_from_slice(&NOTHING_FLUSHED);
            {
                let Some(net) = &mut *self.net.borrow_mut() else { return };
                self.unfinished.clear();
                self.parts.clear();
                for words in posts.words().as_chunks::<POST_WORDS>().0.iter().take(posts_count as usize) {
                    // SAFETY: `send_buffered` keeps no slice, and the parts are cleared before this call returns.
                    let memory = |source| unsafe { memory_of(source, scratch, &views).slice() };
                    self.parts.push(chunk_of(words, memory));
                }
                if !self.parts.is_empty() {
                    net.send_buffered(&self.parts, &mut self.unfinished);
                    self.parts.clear();
                }
                apply_commands(net, None, &commands.words()[..commands_count as usize * COMMAND_WORDS]);
            }
            let driver = self.messages_driver.borrow().clone();
            let has_js_work = driver.is_some_and(|driver| driver.run_deferred());
            let Some(net) = &mut *self.net.borrow_mut() else { return };
            encode_flushed(net, has_js_work, &self.unfinished, words.words());
        });
    }

    /// Supplies the remaining bytes of a file region whose sendfile was interrupted.
    #[napi]
    pub fn resume_interrupted_send(&mut self, connection: f64, bytes: &[u8]) {
        self.change(|net| net.resume_interrupted_sendfile(connection as u64, bytes));
    }

    /// Stops looking for frames in the connection's input. Its frame events then hold whatever bytes have arrived.
    #[napi]
    pub fn pass_through(&mut self, connection: f64) {
        self.change(|net| net.pass_through(connection as u64));
    }

    /// Transfers the connection to the caller. No further events are reported for it. Returns `None` if it has already closed.
    #[napi]
    pub fn detach(&mut self, connection: f64) -> Option<BindingDetachedSocket> {
        guarded(|| {
            let (descriptor, rest) = self.enter()?.detach(connection as u64)?;
            Some(BindingDetachedSocket { descriptor: descriptor.into_raw_fd(), rest: rest.into() })
        })
    }
}

fn chunk_of(words: &[f64; POST_WORDS], memory: impl Fn(f64) -> SharedSlice) -> SendChunk {
    let [kind, connection, source, position, size] = *words;
    let source = match kind as u8 {
        1 => memory(source).sub_slice(position as usize, size as usize).into(),
        2 => Source::File(FileSpan { file: source as u64, position: position as u64, size: size as usize }),
        other => panic!("unknown send kind {other}"),
    };
    SendChunk { connection: connection as u64, is_owned: matches!(source, Source::Memory(_)), source }
}
