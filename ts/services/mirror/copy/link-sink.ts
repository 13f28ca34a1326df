// Writes one partition of a link: a mirror that keeps the offsets of its source cluster. An import is an append of batches that
// keep their offsets.
//
// Imports batches at their source offsets. The log end is the position, and each import names the end that it expects, so a
// former leader that is still copying can neither duplicate nor skip a batch.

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
   * Imports replace the leader epoch, so each new one of the source is stored for this partition's next leader. That precedes the
   * import, because a copy that went beyond the end of its stored epoch would look truncated.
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
    // The markers of open transactions may be among the offsets that an operator has given up.
    if (this.#logEnd > 0 && this.#logEnd < from) {
      const limit = recordsCount === 0 ? from : Math.min(from, baseOffset);
      this.#logEnd = Math.min(limit, await abortOpenTransactions(admin, this.#target, limit));
      if (this.#logEnd > lastOffset) return;
    }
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
