// Notices when a mirror may have missed a tombstone or a transaction marker, because compaction removed it in the cluster that is
// being copied, the *source*. link-sink.ts, which writes a partition at the source's offsets, has one guard for each partition.
// It calls `checkGap` when fetched batches skip offsets.
//
// The source keeps tombstones and markers for at least `delete.retention.ms`. Any that the local partition (the *copy*) lacks
// were written after it last had no lag. Say the retention is 24 hours, and the copy was caught up 2 hours ago. A gap can then
// only be records that newer ones have replaced, which is harmless. After 25 hours it may be a tombstone, and the copy would keep
// a deleted key.

import { compactionOf } from '../../../model/config/topic-settings.js';
import { StopError } from '../errors.js';
import type { NodePorts } from '../ports.js';
import { type CopiedPartition, keys, type PartitionState } from '../store.js';

const saveIntervalMsMin = 60_000;
/**
 * Extra time for a copy that starts empty. Without it, a topic with a `delete.retention.ms` near 0 could not be copied at all.
 */
const firstPassGraceMs = 60_000;

export class CompactionGuard {
  readonly #ports: NodePorts;
  readonly #target: CopiedPartition;
  #caughtUpMs: number;

  constructor(ports: NodePorts, target: CopiedPartition) {
    this.#ports = ports;
    this.#target = target;
    this.#caughtUpMs = this.#savedMs;
  }

  /** An empty copy has nothing that a tombstone or a marker could apply to. */
  markEmpty(): void {
    this.#caughtUpMs = this.#ports.clock.wallMs() + firstPassGraceMs;
  }

  /**
   * Notes that the copy has no lag. Now and then it also stores the time, for the partition's next leader. A stored time that is
   * too old can only cause a false alarm.
   */
  async markCaughtUp(): Promise<void> {
    this.#caughtUpMs = this.#ports.clock.wallMs();
    if (this.#caughtUpMs - this.#savedMs > Math.max(this.#retentionMs / 4, saveIntervalMsMin))
      await this.#save({ caughtUpMs: this.#caughtUpMs });
  }

  /**
   * Stores a warning if the gap may hide a tombstone. If a transaction is open in the copy, it throws instead, which stops the
   * partition: the gap may hide that transaction's marker, and the producer's next marker would then commit or abort it wrongly.
   */
  async checkGap(): Promise<void> {
    const { client, clock, store, log } = this.#ports;
    const { topic, partition } = this.#target;
    if (clock.wallMs() - this.#caughtUpMs <= this.#retentionMs) return;
    const cause = `the source was compacted while the copy lagged for longer than delete.retention.ms (${this.#retentionMs})`;
    const [open] = await client.admin.listOpenTransactions(topic, partition);
    if (open !== undefined)
      throw new StopError('compacted', `${cause}, so the marker of the transaction at offset ${open.firstOffset} may be gone`);
    if (store.partition(this.#target).warning !== undefined) return;
    const warning = `${cause}, so the copy may keep keys that were deleted`;
    log.warn({ topic, partition }, warning);
    await this.#save({ warning });
  }

  get #savedMs(): number {
    return this.#ports.store.partition(this.#target).caughtUpMs ?? this.#target.copy.createdMs;
  }

  get #retentionMs(): number {
    const { view } = this.#ports.cluster;
    const compaction = compactionOf(view.configsOf(this.#target.topic) ?? {}, view.topicDefaults);
    return compaction?.deleteRetentionMs ?? Number.POSITIVE_INFINITY;
  }

  #save(change: PartitionState): Promise<void> {
    const { store } = this.#ports;
    return store.update(() => [[keys.partition(this.#target), { ...store.partition(this.#target), ...change }]]);
  }
}
