import { failed } from '../../model/result.js';
import type { NewRecord } from '../../wire/records/build.js';
import { leaderWaitMs } from '../leader-waits.js';
import { mustWait } from '../leaders.js';
import type { Operations } from '../operations/operations.js';
import type { Acks, ProduceEntry, ProduceResult, StoredBatch } from '../operations/produce.js';
import { batchOf } from './new-records.js';
import { ProducerIds } from './producer-ids.js';

export interface RestWrite {
  readonly topic: string;
  readonly acks: Acks;
  /** At most one for each partition. */
  readonly batches: readonly { readonly partition: number; readonly records: readonly NewRecord[] }[];
}

const timeoutMs = 30_000;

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
  async produce({ topic, acks, batches }: RestWrite): Promise<readonly ProduceResult[]> {
    const { routing, clock } = this.#operations;
    const isReplicated = (routing.topic(topic)?.partitions[0]?.replicas.length ?? 1) > 1;
    const identity = isReplicated && acks !== 'none' ? await this.#ids.acquire() : undefined;
    const options = identity && {
      producerId: BigInt(identity.producerId),
      producerEpoch: identity.producerEpoch,
      baseSequence: 0,
    };
    const entries = batches.map(({ partition, records }) => ({ topic, partition, batch: batchOf(records, options) }));
    const retry = { acks, isIdempotent: identity !== undefined, endMs: clock.monotonicMs() + leaderWaitMs };
    const first = await new Promise<readonly ProduceResult[]>((resolve) => this.#start(acks, entries, resolve));
    const results = await Promise.all(first.map((result, index) => this.#settle(entries[index] as ProduceEntry, result, retry)));
    if (identity !== undefined) this.#ids.release(identity);
    return results;
  }

  #start(acks: Acks, entries: readonly ProduceEntry[], done: (results: readonly ProduceResult[]) => void): void {
    this.#operations.produce.start(
      { acks, timeoutMs, minDurability: undefined, createsTopics: true, forwards: true, entries },
      done,
    );
  }

  /** Sends the batch again for as long as only a change of leader is in the way, but not after `endMs`. */
  async #settle(
    entry: ProduceEntry,
    first: ProduceResult,
    { acks, isIdempotent, endMs }: { readonly acks: Acks; readonly isIdempotent: boolean; readonly endMs: number },
  ): Promise<ProduceResult> {
    const { leaders, clock } = this.#operations;
    let uncertain: ProduceResult | undefined;
    const asRetriable = (result: ProduceResult): ProduceResult => {
      if (result.ok || result.error.error !== 'leader-changed' || !isIdempotent) return result;
      uncertain = result;
      return failed({ error: 'not-leader' });
    };
    if (!mustWait(asRetriable(first))) return first;
    const last = await new Promise<ProduceResult>((resolve) =>
      leaders.withLeader<StoredBatch | undefined>(
        { topic: entry.topic, partition: entry.partition, waitMs: endMs - clock.monotonicMs() },
        (_, done) => this.#start(acks, [entry], ([result]) => done(asRetriable(result as ProduceResult))),
        resolve,
      ),
    );
    // A later attempt that was not stored says nothing about an earlier one.
    return last.ok ? last : (uncertain ?? last);
  }
}
