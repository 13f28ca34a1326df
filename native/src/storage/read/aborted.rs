//! Finds the aborted transactions that a committed read has to report.

use crate::io::IoResult;
use crate::storage::environment::Environment;
use crate::storage::log::partition::Partition;
use crate::storage::log::transactions::aborted::AbortedList;
use crate::storage::partitions::Partitions;
use crate::storage::types::{Offset, RequestId};
use crate::storage::{Event, ReadError, TaskResult};

/// The most aborted transactions that begin within one `read_committed` read. The read ends where the next one begins.
const ABORTED_PER_READ_MAX: usize = 512;

#[derive(Clone, Copy)]
pub struct AbortedSearch {
    pub partition: u32,
    pub request_id: RequestId,
    pub from: Offset,
}

/// The result of a search that read files.
pub struct AbortedSearched {
    search: AbortedSearch,
    version: (u32, Offset),
    result: IoResult<AbortedList>,
}

/// Changes whenever aborted transactions are dropped, after which their files may be deleted.
fn version_of(state: &Partition) -> (u32, Offset) {
    (state.recovery().truncation_count(), state.producers().transactions.aborted.start())
}

/// Lists the aborted transactions from `search.from` up to the last stable offset. Returns `None` if a file must be read, and the
/// result then follows as `Event::AbortedFound`.
pub fn find(env: &mut Environment, partitions: &Partitions, search: AbortedSearch) -> Option<Result<AbortedList, ReadError>> {
    let Some(state) = partitions.get(search.partition).filter(|state| !state.lifecycle().is_leaving()) else {
        return Some(Err(ReadError::UnknownPartition));
    };
    let (aborted, until) = (&state.producers().transactions.aborted, state.last_stable());
    if let Some(list) = aborted.list(search.from, until, ABORTED_PER_READ_MAX) {
        return Some(Ok(list));
    }
    let (lookup, version) = (aborted.lookup(env.paths.partition(&state.id()), search.from, until), version_of(state));
    let files = env.files();
    env.spawn(async move {
        TaskResult::AbortedSearched(AbortedSearched { search, version, result: lookup.run(&files, ABORTED_PER_READ_MAX).await })
    });
    None
}

/// Reports the result, or repeats the search if the log has changed under it.
pub fn on_searched(env: &mut Environment, partitions: &Partitions, AbortedSearched { search, version, result }: AbortedSearched) {
    let AbortedSearch { partition, request_id, .. } = search;
    let is_current =
        partitions.get(partition).is_some_and(|state| !state.lifecycle().is_leaving() && version_of(state) == version);
    let result = if is_current { Some(result.map_err(ReadError::Io)) } else { find(env, partitions, search) };
    env.events.extend(result.map(|result| Event::AbortedFound { partition, request_id, result }));
}
