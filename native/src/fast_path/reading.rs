//! Disk reads for records that cannot be sent in place. The store reads them into budgeted memory and verifies them. A
//! connection that gets no memory joins a wait queue.

use super::client::Request;
use super::fetch::Records;
use super::pending_ops::PendingOp;
use super::response::Source;
use super::FastPath;
use crate::storage::types::{Generation, Offset, RequestId};
use crate::storage::{ReadBytes, ReadError, ReadOutcome, Store, TryRead};

/// Default size of one read. A larger batch is read whole.
pub const READ_SIZE: usize = 1 << 20;

#[derive(Clone, Copy)]
pub struct ReadParams {
    pub handle: u32,
    /// Set for a response that has started.
    pub generation: Option<Generation>,
    pub from: u64,
    pub until: u64,
    pub size: usize,
    /// The request is responded to now, with or without records, so it must not join the wait queue.
    pub is_urgent: bool,
}

/// The result of trying to start a read.
pub enum ReadStart {
    Started,
    /// The records are in ring memory, so no read is needed.
    Found(TryRead),
    /// The read budget is exhausted. The connection has joined the wait queue unless the read was urgent.
    NoMemory,
    Failed(ReadError),
}

impl FastPath {
    pub(super) fn start_read(&mut self, store: &mut Store, op: PendingOp, params: ReadParams) -> ReadStart {
        let reservation = match params.is_urgent {
            true => self.read_memory.reserve_now(op.connection, params.size),
            false => self.read_memory.reserve_or_enqueue(op.connection, params.size),
        };
        let Some(reservation) = reservation else { return ReadStart::NoMemory };
        let request_id = self.pending_ops.register(op);
        let (from, until) = (Offset(params.from), Offset(params.until));
        let outcome = match params.generation {
            Some(generation) => store.reread(params.handle, RequestId(request_id), generation, from..until, params.size),
            None => store.read(params.handle, RequestId(request_id), from, until, params.size),
        };
        let found = match outcome {
            ReadOutcome::Pending => {
                self.read_memory.start_read(request_id, reservation);
                self.has_unsubmitted_reads = true;
                return ReadStart::Started;
            }
            ReadOutcome::Hot(slices) => ReadStart::Found(TryRead::Hot(slices)),
            ReadOutcome::Failed(error) => ReadStart::Failed(error),
            // The partition was truncated in the meantime.
            ReadOutcome::Empty | ReadOutcome::FileRegion(_) => ReadStart::Failed(ReadError::UnknownPartition),
        };
        self.pending_ops.complete(request_id);
        found
    }

    /// Returns true if read-ahead is loading the records into the page cache, from where they can be sent with zero-copy.
    /// The wait then completes as an empty read.
    pub(super) fn await_read_ahead(&mut self, store: &mut Store, op: PendingOp, handle: u32, offset: u64) -> bool {
        let request_id = self.pending_ops.register(op);
        let is_loading = self.settings.sends_files && store.await_read_ahead(handle, RequestId(request_id), Offset(offset));
        if !is_loading {
            self.pending_ops.complete(request_id);
        }
        is_loading
    }

    pub(super) fn on_read_complete(&mut self, request_id: u64, result: Result<ReadBytes, ReadError>) {
        let op = self.pending_ops.complete(request_id);
        let reservation = self.read_memory.finish_read(request_id);
        let reservation = || reservation.expect("a read that returns data has a reservation");
        let Some(client) = self.clients.get_mut(&op.connection) else { return };
        let is_blocked = client.is_blocked;
        match client.request(op.request) {
            Some(Request::Fetch(fetch)) => {
                let entry = &mut fetch.entries[op.entry];
                fetch.reads_count -= 1;
                entry.records = match result {
                    Ok(read) if read.required_size > 0 => {
                        entry.read_size = read.required_size;
                        Records::Empty
                    }
                    Ok(read) if read.size == 0 => Records::Empty,
                    Ok(read) => Records::Read(read, reservation()),
                    Err(error) => Records::Failed(self.settings.read_error_codes.code_for(&error)),
                };
            }
            Some(Request::Response(response)) => {
                let range = response.next_range().expect("a read for a response belongs to its next record range");
                range.source = match result {
                    Ok(read) if read.required_size > 0 => {
                        range.read_size = read.required_size;
                        Source::NeedsIo
                    }
                    // A slow consumer must hold no memory. The records are in the page cache now, so drop the buffer.
                    Ok(_) if is_blocked => Source::Log,
                    Ok(read) => Source::Read(read, reservation()),
                    Err(_) => Source::Lost,
                };
            }
            Some(Request::Produce(_)) | None => {}
        }
        self.schedule(op.connection);
    }

    /// Grants freed read memory to waiting connections and schedules them.
    pub(super) fn grant_read_memory(&mut self) {
        while let Some(connection) = self.read_memory.grant_next() {
            self.schedule(connection);
        }
    }
}
