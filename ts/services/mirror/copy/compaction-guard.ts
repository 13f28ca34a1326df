// Notices when a link may have missed a tombstone or a transaction marker of a compacted source.
//
// The source keeps both for at least `delete.retention.ms`, and any that the copy lacks were written after it last had no lag.
// A gap in the offsets is therefore harmless until the copy has been behind for that long.

import { compactionOf } from '../../../model/config/topic-settings.js';
import { StopError } from '../errors.js';
import type { NodePorts } from '../ports.js';
import { type CopiedPartition, keys, type PartitionState } from '../store.js';

const saveIntervalMsMin = 60_000;
/** Without this, a topic with a `delete.retention.ms` near 0 could not be copied at all. */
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

  /** Saves the time now and then, for the next leader. An outdated time errs on the side of a warning. */
  async markCaughtUp(): Promise<void> {
    this.#caughtUpMs = this.#ports.clock.wallMs();
    if (this.#caughtUpMs - this.#savedMs > Math.max(this.#retentionMs / 4, saveIntervalMsMin))
      await this.#save({ caughtUpMs: this.#caughtUpMs });
  }

  /** A missed marker would let the producer's next one decide an open transaction, so that stops the partition. */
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
