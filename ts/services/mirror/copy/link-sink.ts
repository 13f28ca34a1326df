// Writes one partition of a *link*: a mirror that copies topics from another Kafka cluster, the *source*, and keeps their
// offsets. The local partition is *the copy*. partition-copier.ts calls `open`, and then `write` for each fetch from the source.
//
// It writes by *import*: an append of batches that keep their offsets. The local log end is therefore also the *position*, the
// next source offset to copy. Each import names the log end that it expects. Say a former leader still tries to append at 100,
// while its successor has reached 150. That import fails, so no batch is duplicated or skipped.

import { MillraceError } from '@millrace/client';
import { concatBytes } from '@millrace/common/bytes';
import { emptyBatchAt, wholeBatchesOf } from '@millrace/protocol/records/batches';
import { StopError } from '../errors.js';
import { abortOpenTransactions, localOffset } from '../local-logs.js';
import type { NodePorts } from '../ports.js';
import type { FetchedPartition } from '../source/logs.js';
import { type CopiedPartition, keys, startOffsetOf } from '../store.js';
import { CompactionGuard } from './compaction-guard.js';
import { type Accepted, identityOf, type Position, type Sink } from './cursor.js';

export class LinkSink implements Sink {
  readonly #ports: NodePorts;
  readonly #target: CopiedPartition;
  /** Detects that the source's compaction may have removed a tombstone or a transaction marker before it was copied. */
  readonly #guard: CompactionGuard;
  #logStart = 0;
  #logEnd = 0;

  constructor(ports: NodePorts, target: CopiedPartition) {
    this.#ports = ports;
    this.#target = target;
    this.#guard = new CompactionGuard(ports, target);
  }

  async open(): Promise<Position> {
    const { client, store } = this.#ports;
    this.#logStart = await localOffset(client.admin, this.#target, 'beginning');
    this.#logEnd = await localOffset(client.admin, this.#target, 'end');
    await store.sync();
    const state = store.partition(this.#target);
    const offset = Math.max(this.#logEnd, startOffsetOf(this.#target, state));
    // Copying starts above the log end if the source's log starts later, if old records are left out on purpose, or if an
    // operator has skipped lost ones. No copied batch then ends at the position, so there is nothing to check against the source.
    if (offset > this.#logEnd) return { offset };
    const leaderEpoch = state.sourceEpoch && offset >= state.sourceEpoch.offset ? state.sourceEpoch.leaderEpoch : undefined;
    if (offset === this.#logStart) return { offset, leaderEpoch };
    const { batches } = await client.admin.fetchBatches({ ...this.#address, offset: offset - 1, maxBytes: 1 });
    const [last] = wholeBatchesOf(batches);
    return { offset, leaderEpoch, lastBatch: last && identityOf(last.header) };
  }

  async write(accepted: Accepted, { highWatermark, logStartOffset }: FetchedPartition): Promise<void> {
    const { from, batches, next, hasGaps } = accepted;
    const isAtSourceEnd = next.offset >= highWatermark;
    if (this.#logEnd === 0) this.#guard.markEmpty();
    else if (hasGaps) await this.#guard.checkGap();
    await this.#saveSourceEpoch(next);
    // If the position is above the log end and the source has no further records, an empty batch moves the log end up to it.
    if (batches.length > 0) await this.#import(from, batches);
    else if (isAtSourceEnd && this.#logEnd < from) await this.#import(from, emptyBatchAt(from - 1));
    await this.#followLogStart(Math.min(logStartOffset, this.#logEnd));
    if (isAtSourceEnd) await this.#guard.markCaughtUp();
  }

  close(): void {
    // An import holds nothing between calls.
  }

  get #address() {
    const { topic, partition, copy } = this.#target;
    return { topic, partition, topicId: copy.topicId };
  }

  /**
   * Stores the source's leader epoch of the newest batch in the mirror's state. The partition's next leader here needs it to ask
   * the source whether it was truncated. It cannot read it from the log, because an import stamps batches with the local epoch.
   *
   * The epoch is stored before the import. Say the source's epoch 4 ends at 100. If the copy reached 110 while the state still
   * said 4, the source would seem to have been truncated to 100.
   */
  async #saveSourceEpoch({ offset, leaderEpoch = -1 }: Position): Promise<void> {
    const { store } = this.#ports;
    const isNew = () => leaderEpoch > (store.partition(this.#target).sourceEpoch?.leaderEpoch ?? -1);
    if (!isNew()) return;
    const sourceEpoch = { leaderEpoch, offset };
    await store.update(() =>
      isNew() ? [[keys.partition(this.#target), { ...store.partition(this.#target), sourceEpoch }]] : [],
    );
  }

  async #import(from: number, fetched: Uint8Array): Promise<void> {
    const { admin } = this.#ports.client;
    const [first] = wholeBatchesOf(fetched);
    if (first === undefined) return;
    const { baseOffset, lastOffset, recordsCount, size } = first.header;
    // The import leaves a gap after the log end, because an operator has skipped records that the source no longer has (`mirror
    // resume --accept-loss`). The markers of transactions that are open here may have been in that gap. So those transactions are
    // aborted, with markers at the unused offsets.
    if (this.#logEnd > 0 && this.#logEnd < from) {
      const limit = recordsCount === 0 ? from : Math.min(from, baseOffset);
      this.#logEnd = Math.min(limit, await abortOpenTransactions(admin, this.#target, limit));
      if (this.#logEnd > lastOffset) return;
    }
    // The first batch may begin below the log end. If it has no records, it only stands for removed offsets, and an empty batch
    // at its last offset replaces it. If it has records, the source's log is no longer the one that was copied.
    const straddlesEnd = baseOffset < this.#logEnd;
    if (straddlesEnd && recordsCount > 0)
      throw new StopError(
        'truncated',
        `the source was truncated and written again: a batch spans the copy's end, offset ${from}`,
      );
    const batches = straddlesEnd ? concatBytes([emptyBatchAt(lastOffset), fetched.subarray(size)]) : fetched;
    this.#logEnd = (await admin.importBatches({ ...this.#address, expectedEndOffset: this.#logEnd, batches })).endOffset;
  }

  async #followLogStart(offset: number): Promise<void> {
    if (offset <= this.#logStart) return;
    try {
      await this.#ports.client.admin.deleteRecords(this.#target.topic, this.#target.partition, offset);
    } catch (error) {
      // A topic that is only compacted keeps its log start.
      if (!(error instanceof MillraceError && error.code === 'policy-violation')) throw error;
    }
    this.#logStart = offset;
  }
}
