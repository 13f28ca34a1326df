//! Buffered sends, for callers that enforce their own memory budget (ts/gateway/subscriptions/backpressure.ts). Everything that a
//! socket does not accept is buffered here, regardless of size, and a `Drained` event reports each time that the socket
//! accepts some of it.
//!
//! Connections can subscribe to channels. A chunk sent to a channel goes to all its subscribers.

use super::connections::{Connection, Connections};
use super::event::{ConnectionNumber, NetEvent};
use super::output::{advance, FlushEntry, SendChunk, Source, Unfinished};
use super::Net;
use crate::io::socket::Sockets;
use crate::io::SharedSlice;
use std::collections::HashMap;

pub type ChannelNumber = u32;

/// The subscribers of each channel. A connection leaves all its channels when it closes.
#[derive(Default)]
pub(super) struct Channels {
    subscribers: HashMap<ChannelNumber, Vec<ConnectionNumber>>,
}

impl Channels {
    fn leave(&mut self, channel: ChannelNumber, number: ConnectionNumber) {
        let Some(subscribers) = self.subscribers.get_mut(&channel) else { return };
        if let Some(at) = subscribers.iter().position(|subscriber| *subscriber == number) {
            subscribers.swap_remove(at);
        }
        if subscribers.is_empty() {
            self.subscribers.remove(&channel);
        }
    }

    pub fn leave_all(&mut self, channels: &[ChannelNumber], number: ConnectionNumber) {
        channels.iter().for_each(|channel| self.leave(*channel, number));
    }
}

/// Updates a `Drained` event with the current unsent size, because more may have been buffered since the event was queued.
pub(super) fn refresh_event(event: NetEvent, connections: &Connections) -> NetEvent {
    match event {
        NetEvent::Drained { connection, unsent } => {
            let unsent = connections.get(connection).map_or(unsent, Connection::unsent);
            NetEvent::Drained { connection, unsent }
        }
        other => other,
    }
}

impl<S: Sockets> Net<S> {
    /// Subscribes the connection to the channel.
    pub fn subscribe(&mut self, number: ConnectionNumber, channel: ChannelNumber) {
        let Some(connection) = self.connections.get_mut(number) else { return };
        if !connection.channels.contains(&channel) {
            connection.channels.push(channel);
            self.channels.subscribers.entry(channel).or_default().push(number);
        }
    }

    pub fn unsubscribe(&mut self, number: ConnectionNumber, channel: ChannelNumber) {
        let Some(connection) = self.connections.get_mut(number) else { return };
        if let Some(at) = connection.channels.iter().position(|subscribed| *subscribed == channel) {
            connection.channels.swap_remove(at);
            self.channels.leave(channel, number);
        }
    }

    /// Appends one chunk to `chunks` for each subscriber of the channel.
    pub fn fan_out(&self, channel: ChannelNumber, slice: &SharedSlice, chunks: &mut Vec<SendChunk>) {
        let subscribers = self.channels.subscribers.get(&channel).into_iter().flatten();
        chunks.extend(subscribers.map(|number| SendChunk { connection: *number, source: slice.clone().into(), is_owned: true }));
    }

    #[must_use]
    pub fn subscriber_count(&self, channel: ChannelNumber) -> usize {
        self.channels.subscribers.get(&channel).map_or(0, Vec::len)
    }

    /// Updates an event just before delivery, because more output may have been buffered since it was queued.
    #[must_use]
    pub fn refresh_event(&self, event: NetEvent) -> NetEvent {
        refresh_event(event, &self.connections)
    }

    /// Sends chunks and buffers what the sockets do not accept. The chunks' memory is not used after this returns. File
    /// regions stay in use until they are completely sent, and a connection may have only one at a time.
    pub fn send_buffered(&mut self, chunks: &[SendChunk], unfinished: &mut Vec<Unfinished>) {
        let known = unfinished.len();
        self.flush_with(chunks, unfinished, Self::buffer_all);
        for one in &mut unfinished[known..] {
            one.buffered = self.connections.get(one.connection).map_or(0, Connection::unsent);
        }
    }

    /// Buffers all unsent chunks. Everything from a file region onwards goes into the send queue.
    fn buffer_all(&mut self, chunks: &[SendChunk], links: &[Option<u32>], entry: &mut FlushEntry) {
        let Some(connection) = self.connections.get_mut(entry.number) else { return };
        while let Some(index) = entry.next {
            let memory = connection.buffered_memory();
            let left = match &chunks[index as usize].source {
                Source::File(span) => {
                    connection.send_queue.push_file(span.from(entry.at));
                    span.size - entry.at
                }
                Source::Memory(slice) => {
                    let rest = slice.sub_slice(entry.at, slice.size() - entry.at);
                    if connection.send_queue.is_empty() {
                        connection.buffered.push(rest.bytes(), &mut self.spare_buffers);
                    } else {
                        connection.send_queue.push_bytes(rest.bytes(), &mut self.spare_buffers);
                    }
                    self.counters.buffered_size += rest.size() as u64;
                    rest.size()
                }
            };
            self.buffered_memory += connection.buffered_memory() - memory;
            advance(chunks, links, entry, left);
        }
        if entry.is_unreadable {
            entry.is_unreadable = false;
            self.interrupt_sendfile(entry.number);
        }
    }

    /// Reports that the socket has accepted some buffered output.
    pub(super) fn report_drained(&mut self, number: ConnectionNumber) {
        let Some(connection) = self.connections.get(number) else { return };
        self.events.push_back(NetEvent::Drained { connection: number, unsent: connection.unsent() });
    }

    /// Reports that the connection's send queue cannot continue from its file.
    pub(super) fn interrupt_sendfile(&mut self, number: ConnectionNumber) {
        let Some(connection) = self.connections.get_mut(number) else { return };
        let Some(left) = connection.send_queue.file_left() else { return };
        if !std::mem::replace(&mut connection.is_sendfile_interrupted, true) {
            self.events.push_back(NetEvent::SendfileInterrupted { connection: number, left });
        }
    }

    /// Supplies the bytes that `SendfileInterrupted` asked for. They are copied, and sending resumes.
    pub fn resume_interrupted_sendfile(&mut self, number: ConnectionNumber, bytes: &[u8]) {
        let Some(connection) = self.connections.get_mut(number).filter(|connection| connection.is_sendfile_interrupted) else {
            return;
        };
        let memory = connection.buffered_memory();
        connection.send_queue.replace_file_region(bytes, &mut self.spare_buffers);
        connection.is_sendfile_interrupted = false;
        self.buffered_memory += connection.buffered_memory() - memory;
        self.counters.buffered_size += bytes.len() as u64;
        // The socket may have been writable all along, in which case no event would follow.
        self.writable.push(number);
        self.resume_send();
    }
}
