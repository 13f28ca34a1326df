//! Creates partitions.

use super::Context;
use crate::io::IoResult;
use crate::storage::append::responses::reject;
use crate::storage::environment::Environment;
use crate::storage::log::config::LogConfig;
use crate::storage::log::identity::Identity;
use crate::storage::log::partition::Partition;
use crate::storage::partition_files::create_directories;
use crate::storage::partitions::Partitions;
use crate::storage::types::{PartitionId, RequestId};
use crate::storage::{roles, AppendError, Event, TaskResult};

/// See `Store::create`.
pub fn create(
    env: &mut Environment,
    partitions: &mut Partitions,
    request_id: RequestId,
    wanted: &[(PartitionId, LogConfig, i32)],
) -> Vec<u32> {
    let mut handles = Vec::new();
    let mut directories = Vec::new();
    for (id, config, leader_epoch) in wanted {
        let mut partition = Partition::new(*id, *config, *leader_epoch);
        roles::initialize(env, &mut partition);
        partition.is_paused = true;
        partition.is_arriving = true;
        let identity = Identity { partition: *id, durability: config.durability, ownership: partition.ownership };
        directories.push((env.paths.partition(id), identity.encode()));
        handles.push(partitions.add(partition, env.now.monotonic_ms));
    }
    let topics = env.paths.topics();
    let files = env.files();
    let created = handles.clone();
    env.spawn(async move {
        TaskResult::Created { request_id, partitions: created, result: create_directories(&files, directories, topics).await }
    });
    handles
}

pub fn created(cx: &mut Context<'_>, request_id: RequestId, partitions: &[u32], result: IoResult<()>) {
    for handle in partitions {
        match result {
            Ok(()) => {
                let state = cx.partitions.live(*handle);
                state.is_paused = false;
                state.is_arriving = false;
                roles::on_log_changed(cx.env, state, *handle);
                cx.appends.resume(*handle);
                cx.env.events.push(Event::Done { partition: *handle, request_id });
            }
            Err(error) => {
                let mut state = cx.partitions.take(*handle);
                roles::on_removed(cx.env, &mut state, *handle);
                for append in &state.waiting {
                    reject(cx.env, cx.rings, *handle, append, AppendError::UnknownPartition);
                }
                cx.env.events.push(Event::OpFailed { partition: *handle, request_id, error: error.into() });
            }
        }
    }
}
