// Appends due jobs to their topic exactly once, even across a failover. A job is a record that a client has scheduled for later.
// The scheduler (scheduler.ts) has one `Sender` for each topic, and keeps its own state in the topic __scheduled_jobs.
//
// A batch is stored in __scheduled_jobs with its producer ID and sequence number before it is sent. Say the node dies after it
// has sent sequence 0 of producer 7. The next scheduler cannot know whether that batch arrived, so it sends the same bytes. If
// the partition has them already, it acknowledges the duplicate without appending it.
//
// If the topic rejects a batch, each of its jobs gets one more attempt in a batch of its own, and is dropped if that is rejected
// too. Any other failure is retried without limit. See docs/internals/scheduler.md.

import type { Client, MillraceError } from '@millrace/client';
import { type Outcome, outcomeOf } from '@millrace/client/internal/core/producer/outcome';
import { assert } from '@millrace/common/assert';
import { backoffMs, sleep } from '@millrace/common/async';
import { bufferOf } from '@millrace/common/bytes';
import { appendTo } from '@millrace/common/collections';
import { acks } from '@millrace/protocol/proto/enums';
import { batchOf, type NewRecord } from '@millrace/protocol/records/build';
import { BatchHeader, recordsOf } from '@millrace/protocol/records/header';
import { iterateRecords } from '@millrace/protocol/records/iterate';
import { partitionOfKey } from '@millrace/protocol/records/murmur2';
import type { TopicRoute } from '../../model/ports.js';
import type { JobRecord, JobTopic } from '../../model/schedule.js';
import type { ServiceContext } from '../service.js';

export interface OutgoingBatch {
  readonly partition: number;
  readonly count: number;
  /** Set for a job that is sent on its own, after its batch was rejected. */
  readonly isLastAttempt?: true;
  /** The encoded record batch, in base64. */
  readonly batch: string;
}

export type SenderPorts = Pick<ServiceContext, 'cluster' | 'clock' | 'log' | 'metrics'> & {
  readonly client: Pick<Client, 'call'>;
};

const backoff = { initialMs: 20, maxMs: 1000 };
/** The errors that reject one batch for good. Any other error may be temporary, so the batch is sent again. */
const batchErrors = [
  'invalid-batch',
  'batch-too-large',
  'invalid-timestamp',
  'out-of-order-sequence',
  'unknown-producer',
  'producer-fenced',
];

const bytesOf = (base64: string | null) => (base64 === null ? null : Buffer.from(base64, 'base64'));

/** Returns undefined once the topic has been deleted. */
export function routeOf({ cluster }: Pick<SenderPorts, 'cluster'>, { name, topicId }: JobTopic): TopicRoute | undefined {
  const route = cluster.view.topic(name);
  return route?.topicId === topicId ? route : undefined;
}

/** The idempotent producer of one topic. It has one `send` in flight at most. */
export class Sender {
  /** Why the last attempt failed. */
  problem: string | undefined;
  readonly #ports: SenderPorts;
  readonly #topic: JobTopic;
  readonly #signal: AbortSignal;
  #producer: { readonly id: bigint; readonly sequences: Map<number, number> } | undefined;
  /** Spreads the jobs without a key or a partition over the partitions, round-robin. */
  #rotation = 0;

  constructor(ports: SenderPorts, topic: JobTopic, signal: AbortSignal) {
    this.#ports = ports;
    this.#topic = topic;
    this.#signal = signal;
  }

  /** Gets a producer ID if the sender has none. Await it before each `batchesOf`, because `send` may have discarded the ID. */
  async prepare(): Promise<void> {
    if (this.#producer !== undefined) return;
    this.#producer = { id: await this.#newProducerId(), sequences: new Map() };
  }

  async #newProducerId(): Promise<bigint> {
    return BigInt((await this.#ports.client.call({ allocateProducer: {} }, 'allocateProducer')).producerId);
  }

  /** Encodes the jobs as one batch for each partition, with the next sequence numbers. */
  batchesOf(jobs: readonly JobRecord[], { partitions }: TopicRoute, timestamp: number): readonly OutgoingBatch[] {
    assert(this.#producer !== undefined, 'a sender must be prepared before it builds batches');
    const { id: producerId, sequences } = this.#producer;
    const led = partitions.filter(({ leader }) => leader !== undefined);
    const anyPartition = led[this.#rotation++ % led.length]?.partition ?? 0;
    const byPartition = new Map<number, NewRecord[]>();
    for (const job of jobs) {
      const key = bytesOf(job.key);
      const headers = job.headers.map(([name, value]) => ({ name: Buffer.from(name), value: bytesOf(value) }));
      const partition = job.partition ?? (key === null ? anyPartition : partitionOfKey(key, partitions.length));
      appendTo(byPartition, partition, { timestamp, key, value: bytesOf(job.value), headers });
    }
    return [...byPartition].map(([partition, records]) => {
      const baseSequence = sequences.get(partition) ?? 0;
      sequences.set(partition, (baseSequence + records.length) % 2 ** 31);
      return outgoing(partition, records, { producerId, producerEpoch: 0, baseSequence });
    });
  }

  /**
   * Sends the batches. Resolves when every job is stored or rejected, when the topic is gone, or when the scheduler has stopped.
   * If a batch is rejected and split up, `replace` must store the new batches in __scheduled_jobs before they are sent.
   */
  async send(batches: readonly OutgoingBatch[], replace: (batches: readonly OutgoingBatch[]) => Promise<void>): Promise<void> {
    const { clock, log, metrics } = this.#ports;
    const rejected = await this.#produce(batches);
    const [first] = rejected;
    if (first === undefined) return;
    if (first[0].isLastAttempt) {
      metrics.counter('rejected').add(rejected.length);
      const fields = { topic: this.#topic.name, count: rejected.length, reason: first[1].message };
      return log.error(fields, "scheduled jobs were dropped, because the topic's rules have changed since they were accepted");
    }
    // One job may have caused the rejection of its batch, so each gets another attempt. Each also gets its own producer ID, so
    // that a rejected one leaves no gap in the sequence numbers of the others.
    this.#producer = undefined;
    const timestamp = Math.floor(clock.wallMs());
    const singleOf = async (partition: number, record: NewRecord): Promise<OutgoingBatch> => {
      const producer = { producerId: await this.#newProducerId(), producerEpoch: 0, baseSequence: 0 };
      return { ...outgoing(partition, [{ ...record, timestamp }], producer), isLastAttempt: true };
    };
    const singles: OutgoingBatch[] = [];
    for (const [{ partition, batch }] of rejected)
      for (const record of recordsIn(batch)) singles.push(await singleOf(partition, record));
    await replace(singles);
    await this.send(singles, replace);
  }

  /** Retries until each batch is stored or rejected, and returns the rejected ones. */
  async #produce(batches: readonly OutgoingBatch[]) {
    const { client, clock, log, metrics } = this.#ports;
    const topic = this.#topic.name;
    const rejected: [OutgoingBatch, MillraceError][] = [];
    for (let attempt = 0, left = batches; left.length > 0; attempt++) {
      if (attempt > 0) await sleep(clock, backoffMs(backoff, attempt - 1));
      if (attempt === 10) log.warn({ topic, reason: this.problem }, 'due jobs cannot be appended to their topic; retrying');
      if (this.#signal.aborted || routeOf(this.#ports, this.#topic) === undefined) return [];
      const entries = left.map(({ partition, batch }) => ({ topic, partition, batch: Buffer.from(batch, 'base64') }));
      const outcomes = await client.call({ produce: { acks: acks.all, entries } }, 'produce').then(
        ({ results }) => results.map((result) => outcomeOf(result)),
        (error: MillraceError) => entries.map((): Outcome => ({ kind: 'retry', isMaybeStored: true, error })),
      );
      this.problem = undefined;
      left = left.filter((batch, index) => {
        const outcome = outcomes[index] as Outcome;
        if (outcome.kind === 'stored') metrics.counter('sent').add(batch.count);
        else if (batchErrors.includes(outcome.error.code)) rejected.push([batch, outcome.error]);
        else this.problem = outcome.error.message;
        return outcome.kind !== 'stored' && rejected.at(-1)?.[0] !== batch;
      });
    }
    return rejected;
  }
}

function outgoing(partition: number, ...[records, options]: Parameters<typeof batchOf>): OutgoingBatch {
  return { partition, count: records.length, batch: bufferOf(batchOf(records, options)).toString('base64') };
}

/** Decodes one uncompressed batch. A string is in base64. */
export function recordsIn(given: Uint8Array | string) {
  const batch = typeof given === 'string' ? Buffer.from(given, 'base64') : given;
  const header = BatchHeader.parse(batch);
  return header.ok
    ? [...iterateRecords(header.value, recordsOf(batch, header.value))].flatMap((each) => (each.ok ? [each.value] : []))
    : [];
}
