import { counter, gauge } from '@millrace/common/metrics/definitions';

/** Metrics of the node's scrub and repairs. */
export const repairMetrics = {
  scrubs: counter('scrubs', 'Scrubs that have read all replicas of this node.'),
  scrubReadSize: counter('scrub_read_bytes', 'Bytes that scrubs and repairs have read from the device to verify them.'),
  scrubCompleted: gauge('scrub_last_completed_timestamp_seconds', 'Unix time at which the last scrub completed, or 0.'),
  found: counter('damage_found', 'Times that a replica on this node was found damaged. If this rises, check the disk.'),
  damaged: gauge(
    'damaged_replicas',
    'Replicas on this node with damage that is not repaired yet. millrace cluster scrub lists them, with the reason.',
  ),
  droppedFiles: gauge(
    'dropped_record_files',
    'Files in DATA/dropped, with records that a replica dropped although they may have been acknowledged. It falls when you delete them.',
  ),
  repaired: counter('repaired_replicas', 'Damaged replicas that were repaired in place with batches from other nodes.'),
  replaced: counter('replaced_replicas', 'Damaged replicas that were deleted, to be copied again from an intact leader.'),
  copiedSize: counter('repair_copied_bytes', 'Bytes from other nodes that repairs in place have written.'),
} as const;
