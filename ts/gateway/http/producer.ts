import { failed } from '@millrace/common/result';
import type { NewRecord } from '@millrace/protocol/records/build';
import { batchOf } from '@millrace/protocol/records/build';
import { attributeBits } from '@millrace/protocol/records/header';
import type { StoredBatch } from '../../model/ports.js';
import type { TransactionalProducer } from '../../model/transactions.js';
import type { Access } from '../authorization/access.js';
import { visitorCheckOf } from '../authorization/visitor-writes.js';
import type { Operations } from '../operations/operations.js';
import type { Acks, ProduceEntry, ProduceResult } from '../operations/produce.js';
import { leaderWaitMs } from '../partitions/leader-waits.js';
import { mustWait } from '../partitions/leaders.js';
import { type RequestQueue, runInSteps } from '../requests/queue.js';
import { ProducerIds } from './producer-ids.js';

export interface RestWrite {
  readonly topic: string;
  readonly acks: Acks;
  /** At most one for each partition. */
  readonly batches: readonly { readonly partition: number; readonly records: readonly NewRecord[] }[];
  /** The transaction that the batches belong to. They must be its first in their partitions. */
  readonly transaction?: TransactionalProducer;
  readonly requests: RequestQueue;
  readonly access: Access;
}

const timeoutMs = 30_000;

/** Whether a failover has left it unknown if the batch is stored. */
const isInDoubt = (result: ProduceResult) =>
  !result.ok && (result.error.error === 'leader-changed' || result.error.error === 'not-enough-replicas-after-append');

/**
 * Whether the batch was not stored, for a reason that a failover can cause. That includes too few in-sync replicas, which lasts
 * until a stalled follower has rejoined.
 */
const isHeldUp = (result: ProduceResult) => mustWait(result) || (!result.ok && result.error.error === 'not-enough-replicas');

/**
 * Does for REST clients what a producer library does: it sends a batch again when the leader changes. Batches for a
 * replicated topic are idempotent, so this is safe even if the first attempt was stored.
 */
export class RestProducer {
  readonly #operations: Operations;
  readonly #ids: ProducerIds;

  constructor(operations: Operations) {
    this.#operations = operations;
    this.#ids = new ProducerIds(operations.commands, operations.clock);
  }

  /** Resolves with one result for each batch. */
  async produce(write: RestWrite): Promise<readonly ProduceResult[]> {
    const { topic, acks, batches, transaction } = write;
    const { routing, clock } = this.#operations;
    const isReplicated = (routing.topic(topic)?.partitions[0]?.replicas.length ?? 1) > 1;
    const borrowed = isReplicated && acks !== 'none' && transaction === undefined ? await this.#ids.acquire() : undefined;
    const identity = transaction ?? borrowed;
    const options = identity && {
      producerId: BigInt(identity.producerId),
      producerEpoch: identity.producerEpoch,
      baseSequence: 0,
      attributes: transaction === undefined ? 0 : attributeBits.transactional,
    };
    const entries = batches.map(({ partition, records }) => ({ topic, partition, batch: batchOf(records, options) }));
    const retry = { write, isIdempotent: identity !== undefined, startMs: clock.monotonicMs() };
    const first = await new Promise<readonly ProduceResult[]>((resolve) => this.#start(write, entries, resolve));
    const results = await Promise.all(first.map((result, index) => this.#settle(entries[index] as ProduceEntry, result, retry)));
    if (borrowed !== undefined) this.#ids.release(borrowed);
    return results;
  }

  #start(
    { acks, transaction, requests, access }: RestWrite,
    entries: readonly ProduceEntry[],
    done: (results: readonly ProduceResult[]) => void,
  ): void {
    const visitorCheck = visitorCheckOf(this.#operations, access, 'rest');
    // The route has created the topic, if the client may do that.
    const request = { acks, timeoutMs, minDurability: undefined, createsTopics: false, forwards: true, entries, visitorCheck };
    const context = transaction && ({ transactionalId: transaction.transactionalId, transactionVersion: 2 } as const);
    requests.run(() => runInSteps(this.#operations.produce.startStepwise({ ...request, transaction: context }, done)));
  }

  /**
   * Sends the batch again while a failover is in the way. A batch that is known not to be stored is retried for `leaderWaitMs`.
   * One that may have been stored is retried for the whole timeout, because a retry by the client could store it twice.
   */
  async #settle(
    entry: ProduceEntry,
    first: ProduceResult,
    { write, isIdempotent, startMs }: { readonly write: RestWrite; readonly isIdempotent: boolean; readonly startMs: number },
  ): Promise<ProduceResult> {
    const { leaders, clock } = this.#operations;
    const resend = (limitMs: number, isRetriable: (result: ProduceResult) => boolean) =>
      new Promise<ProduceResult>((resolve) => {
        // `withLeader` repeats only after a leader failure, so one stands in for the latest result.
        const retry: ProduceResult = failed({ error: 'not-leader' });
        let latest = first;
        leaders.withLeader<StoredBatch | undefined>(
          { topic: entry.topic, partition: entry.partition, waitMs: startMs + limitMs - clock.monotonicMs() },
          (_, done) =>
            this.#start(write, [entry], ([result]) => {
              latest = result as ProduceResult;
              done(isRetriable(latest) ? retry : latest);
            }),
          (result) => resolve(result === retry ? latest : result),
        );
      });
    const sent = isHeldUp(first) ? await resend(leaderWaitMs, isHeldUp) : first;
    if (!isIdempotent || !isInDoubt(sent)) return sent;
    const last = await resend(timeoutMs, (result) => isHeldUp(result) || isInDoubt(result));
    // A later attempt that was not stored says nothing about an earlier one.
    return last.ok ? last : sent;
  }
}
