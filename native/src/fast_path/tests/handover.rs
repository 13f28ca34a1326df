//! Tests connections that get responses from both JavaScript and the fast path.

use super::fixture::Fixture;
use super::frames::{DEFAULT_FETCH, FetchOptions, Frame, decode_fetch_response, fetch};
use crate::io::AlignedBuffer;
use crate::net::SendChunk;

/// The socket is idle but the response is incomplete: JavaScript has not yet flushed the part that did not fit.
#[test]
fn fast_path_does_not_interleave_with_a_partial_javascript_response() {
    let mut fixture = Fixture::standard(1);
    fixture.sim.set_send_buffer_size(8);
    let mut client = fixture.connect();
    client.send(&Frame::request(3, 0, 7).0);
    fixture.run_until(|fixture| fixture.js_frames.len() == 1);
    let (connection, recv_buffer, _) = fixture.js_frames.pop_front().unwrap();
    let mut memory = AlignedBuffer::new(8);
    memory.bytes_mut()[..8].copy_from_slice(&[0, 0, 0, 8, 1, 2, 3, 4]);
    let part = |from, size, is_owned| SendChunk { connection, source: memory.io_slice(from, size).into(), is_owned };
    fixture.net.flush(&[part(0, 8, true), part(4, 4, false)], &mut Vec::new());
    fixture.net.release(recv_buffer);
    fixture.net.complete_frame(connection);
    fixture.fast_path.kafka.clients.on_js_responded(connection);
    assert!(client.read_response(usize::MAX).is_none());
    client.send(&fetch(2, FetchOptions { wait_ms: 0, ..DEFAULT_FETCH }, "t", &[(0, 0)]));
    (0..50).for_each(|_| fixture.run());
    fixture.net.flush(&[part(4, 4, true)], &mut Vec::new());
    assert_eq!(fixture.await_response(&mut client), [1, 2, 3, 4, 1, 2, 3, 4]);
    assert_eq!(decode_fetch_response(&fixture.await_response(&mut client)).0, 2);
}

/// Its held frames occupy receive memory that all connections share.
#[test]
fn client_that_sends_but_never_reads_is_reported_as_stalled() {
    let mut fixture = Fixture::standard(2);
    fixture.sim.set_send_buffer_size(10);
    let (reader, quick) = (fixture.connect(), fixture.connect());
    for client in [&reader, &quick] {
        client.send(&fetch(1, FetchOptions { wait_ms: 0, ..DEFAULT_FETCH }, "t", &[(0, 0)]));
    }
    (0..50).for_each(|_| fixture.run());
    reader.send(&Frame::request(3, 0, 2).0);
    (0..50).for_each(|_| fixture.run());
    let now_ms = fixture.harness.now().monotonic_ms;
    assert!(fixture.fast_path.kafka.clients.stalled(now_ms).is_some() && fixture.js_frames.is_empty());
}

/// A client may authenticate in one request and fetch in the next. Without the authentication check, the fast path would
/// serve the fetch before JavaScript has read the first request.
#[test]
fn unauthenticated_client_stays_on_the_slow_path() {
    let mut fixture = Fixture::standard(3);
    fixture.fast_path.kafka.clients.require_authentication(0);
    let mut client = fixture.connect();
    let fetch_as = |number| fetch(number, FetchOptions { wait_ms: 0, ..DEFAULT_FETCH }, "t", &[(0, 0)]);
    client.send(&fetch_as(1));
    client.send(&fetch_as(2));
    fixture.run_until(|fixture| fixture.js_frames.len() == 2);
    let (connection, ..) = fixture.js_frames[0];
    fixture.respond_from_js(&[1]);
    assert_eq!(fixture.await_response(&mut client), [1]);
    (0..50).for_each(|_| fixture.run());
    assert_eq!((fixture.js_frames.len(), fixture.fast_path.env.counters.requests), (1, 0));
    fixture.fast_path.kafka.clients.admit(connection);
    fixture.respond_from_js(&[2]);
    assert_eq!(fixture.await_response(&mut client), [2]);
    client.send(&fetch_as(3));
    assert_eq!(decode_fetch_response(&fixture.await_response(&mut client)).0, 3);
    assert_eq!(fixture.fast_path.env.counters.requests, 1);
}
