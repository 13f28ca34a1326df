//! Exports the TLS sessions of connections between nodes (ts/rpc/peer/tls-stream.ts).

use super::tls::credentials_of;
use super::{guarded, guarded_result};
use crate::io::lock;
use crate::io::socket::tls::{ClientAuth, MemorySession};
use napi::bindgen_prelude::{Either, Uint8Array};
use napi_derive::napi;
use std::collections::BTreeMap;
use std::sync::Mutex;

/// Sessions on their way to a new owner, each together with its connection's descriptor.
static DETACHED: Mutex<Detached> = Mutex::new(Detached { last_id: 0, sessions: BTreeMap::new() });

struct Detached {
    last_id: u32,
    sessions: BTreeMap<u32, Box<MemorySession>>,
}

/// One end of a mutual TLS connection, without its socket. It must not be used after `close` or `detach`.
#[napi]
pub struct BindingTlsSession {
    session: Option<Box<MemorySession>>,
}

impl BindingTlsSession {
    fn open(&mut self) -> &mut MemorySession {
        self.session.as_mut().expect("the TLS session is open")
    }
}

#[napi]
impl BindingTlsSession {
    /// Processes bytes from the socket, which may produce both plaintext and records. Returns an error message.
    #[napi]
    pub fn receive(&mut self, records: &[u8]) -> Option<String> {
        guarded(|| self.open().receive(records).err())
    }

    /// Encrypts, once the handshake is complete. Returns an error message.
    #[napi]
    pub fn send(&mut self, plaintext: &[u8]) -> Option<String> {
        guarded(|| self.open().send(plaintext).err())
    }

    /// The other end's verified certificate in DER format, once the handshake is complete.
    #[napi]
    pub fn peer_certificate(&mut self) -> Option<Uint8Array> {
        guarded(|| self.open().peer_certificate().map(|der| der.to_vec().into()))
    }

    #[napi]
    pub fn plaintext_size(&mut self) -> u32 {
        guarded(|| self.open().plaintext.len() as u32)
    }

    /// Moves the decrypted bytes into an array of `plaintextSize` bytes.
    #[napi]
    pub fn take_plaintext(&mut self, target: Uint8Array) {
        guarded(|| move_into(target, &mut self.open().plaintext));
    }

    #[napi]
    pub fn records_size(&mut self) -> u32 {
        guarded(|| self.open().records.len() as u32)
    }

    /// Moves the bytes for the socket into an array of `recordsSize` bytes.
    #[napi]
    pub fn take_records(&mut self, target: Uint8Array) {
        guarded(|| move_into(target, &mut self.open().records));
    }

    /// Gives the session up. Any thread can attach it with the returned id, and exactly one must.
    #[napi]
    pub fn detach(&mut self) -> u32 {
        guarded(|| {
            let session = self.session.take().expect("the TLS session is open");
            let mut detached = lock(&DETACHED);
            let id = detached.last_id.wrapping_add(1);
            detached.last_id = id;
            detached.sessions.insert(id, session);
            id
        })
    }

    /// Frees the session without waiting for the garbage collector. It may be called at any time.
    #[napi]
    pub fn close(&mut self) {
        guarded(|| self.session = None);
    }
}

/// The target comes from JavaScript, because the garbage collector does not count the memory of arrays that are created here.
fn move_into(mut target: Uint8Array, source: &mut Vec<u8>) {
    // SAFETY: JavaScript waits for this call, and the caller passes a private array.
    unsafe { target.as_mut() }.copy_from_slice(&std::mem::take(source));
}

/// Starts the client side of a session if `server_name` is given, and otherwise a server side that requires a certificate.
/// Returns an error message on failure.
#[napi]
pub fn start_tls_session(credentials_id: u32, server_name: Option<String>) -> Either<BindingTlsSession, String> {
    guarded_result(|| {
        let credentials = credentials_of(credentials_id).ok_or("the TLS credentials have been released")?;
        let session = match server_name {
            Some(name) => credentials.client_session(&name)?,
            None => credentials.server_session(ClientAuth::Required)?,
        };
        Ok(BindingTlsSession { session: Some(Box::new(MemorySession::new(session))) })
    })
}

/// Takes over the session that `detach` gave this id.
#[napi]
pub fn attach_tls_session(id: u32) -> BindingTlsSession {
    guarded(|| BindingTlsSession { session: Some(take_detached(id)) })
}

pub(super) fn take_detached(id: u32) -> Box<MemorySession> {
    lock(&DETACHED).sessions.remove(&id).expect("a detached TLS session is attached exactly once")
}
