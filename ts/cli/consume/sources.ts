// The two ways in which `millrace consume` reads: `plainSource` with a consumer that has no group, and `groupSource` as a member
// of a consumer group. Each passes its batches to the printer until the tracker (consume-tracker.ts) or `--until` ends the read,
// and waits whenever stdout applies back-pressure.

import type {
  Client,
  Consumer,
  ConsumerEvent,
  ConsumerStart,
  Isolation,
  ListedOffset,
  RecordFilter,
  StartPosition,
} from '@millrace/client';
import { rawBatches } from '@millrace/client/low-level';
import type { Terminal } from '../command.js';
import type { ConsumeTracker } from './consume-tracker.js';
import type { Output } from './output.js';
import type { Printer } from './printer.js';

/** Where `millrace consume` gets its records: from a consumer of its own, or as a member of a group. */
export interface Source {
  readonly ready: Promise<void>;
  /** The next offset to read, if it reads this partition. */
  offsetOf(topic: string, partition: number): number | undefined;
  /** Whether every partition that it reads has reached its end offset. */
  isAtEnd(): Promise<boolean>;
  printAll(printer: Printer, tracker: ConsumeTracker, output: Output): Promise<void>;
}

interface Reading {
  readonly topics: readonly string[];
  readonly isolation: Isolation;
  readonly signal: AbortSignal;
  readonly onEvent: (event: ConsumerEvent) => void;
  readonly onSkip: () => void;
}

/** The part of each topic that is read without a group. */
interface Selection {
  /** The partitions to read. An empty list means all. */
  readonly partitions: readonly number[];
  readonly filter: RecordFilter | undefined;
  readonly sampleMs: number | undefined;
  readonly from: ConsumerStart;
  readonly ends: EndOffsets | undefined;
}

const maxBufferedBytes = 8 << 20;
/** How often a read with `--until` checks for positions that have moved without a record. */
const endCheckIntervalMs = 100;

/** The offsets at which `--until` ends the partitions that are still being read. */
export class EndOffsets {
  readonly #byTopic: ReadonlyMap<string, Map<number, number>>;

  constructor(byTopic: ReadonlyMap<string, Map<number, number>>) {
    this.#byTopic = byTopic;
  }

  get areReached(): boolean {
    return [...this.#byTopic.values()].every(({ size }) => size === 0);
  }

  /** Returns 0 for a partition that has reached its end, or that was added after the read began. */
  of(topic: string, partition: number): number {
    return this.#byTopic.get(topic)?.get(partition) ?? 0;
  }

  /** Stops waiting for a partition whose remaining records no longer exist. */
  abandon(topic: string, partition: number): void {
    this.#byTopic.get(topic)?.delete(partition);
  }

  /** Pauses the partition if the consumer has passed its end. */
  check(consumer: Consumer, topic: string, partition: number): void {
    if ((consumer.position(topic, partition)?.offset ?? -1) < this.of(topic, partition)) return;
    if (this.#byTopic.get(topic)?.delete(partition)) consumer.pause(topic, [partition]);
  }

  checkAll(consumer: Consumer): void {
    for (const [topic, ends] of this.#byTopic) for (const partition of ends.keys()) this.check(consumer, topic, partition);
  }
}

export function plainSource(client: Client, { topics, ...options }: Reading, selection: Selection): Source {
  const { partitions, filter, sampleMs, from, ends } = selection;
  const consumer = client.consumer({
    ...options,
    topics: topics.map((topic) => ({ topic, ...(partitions.length > 0 && { partitions }) })),
    from,
    filter,
    sampleMs,
    maxBufferedBytes,
  });
  /** Each topic's ends when it was first found idle. With a filter, they keep moving as long as other records are written. */
  const idleEnds = new Map<string, readonly ListedOffset[]>();
  const isTopicAtEnd = async (topic: string) => {
    const listed = await client.admin.listOffsets(topic, 'end', partitions, { isolation: options.isolation });
    if (filter !== undefined && !idleEnds.has(topic) && listed.every(({ error }) => error === undefined))
      idleEnds.set(topic, listed);
    const reached = ({ partition, offset }: ListedOffset) =>
      (consumer.position(topic, partition)?.offset ?? offset) >= Math.min(offset, ends?.of(topic, partition) ?? offset);
    return (idleEnds.get(topic) ?? listed).every(reached);
  };
  const checkEnds = (tracker: ConsumeTracker) => {
    if (tracker.signal.aborted) return;
    // Even without a filter, the node may hide records: from a token that is limited to keys.
    consumer.requestProgress();
    ends?.checkAll(consumer);
    if (ends?.areReached) tracker.end();
  };
  return {
    ready: consumer.ready(),
    offsetOf: (topic, partition) => consumer.position(topic, partition)?.offset,
    async isAtEnd() {
      if ((filter ?? sampleMs) !== undefined) consumer.requestProgress();
      return (await Promise.all(topics.map(isTopicAtEnd))).every(Boolean);
    },
    async printAll(printer, tracker, output) {
      const timer = ends && setInterval(checkEnds, endCheckIntervalMs, tracker);
      try {
        for await (const batch of rawBatches(consumer)) {
          const { topic, partition } = batch;
          idleEnds.clear();
          tracker.addRecords(await printer.print(batch, tracker.remaining, ends?.of(topic, partition)));
          if (!tracker.signal.aborted) ends?.check(consumer, topic, partition);
          if (tracker.remaining === 0 || ends?.areReached) return;
          output.flushSoon();
          const drained = output.backpressure();
          if (drained !== undefined) await tracker.pauseUntil(drained);
        }
      } finally {
        clearInterval(timer);
      }
    },
  };
}

/** Commits a record only after it has been written to stdout. */
export function groupSource(client: Client, options: Reading, group: string, from: StartPosition, terminal: Terminal): Source {
  const consumer = client.consumer({
    ...options,
    group,
    from,
    maxBufferedBytes,
    onError: ({ code, reason }) => {
      // The client reports a lost connection itself.
      if (code !== 'connection-lost') terminal.error(`millrace: group ${group}: ${reason}\n`);
    },
  });
  return {
    ready: consumer.ready(),
    offsetOf: (topic, partition) => consumer.position(topic, partition)?.offset,
    async isAtEnd() {
      // While the group rebalances, more partitions may be on their way to this member.
      const [{ state }, lags] = await Promise.all([client.admin.describeGroup(group), consumer.lag()]);
      return consumer.memberId !== undefined && (state === 'Stable' || lags.length > 0) && lags.every(({ lag }) => lag === 0);
    },
    async printAll(printer, tracker, output) {
      for await (const batch of rawBatches(consumer)) {
        tracker.addRecords(await printer.print(batch, tracker.remaining));
        output.flush();
        const drained = output.backpressure();
        if (drained !== undefined) await tracker.pauseUntil(drained);
        if (printer.stoppedAt === undefined) continue;
        // Leaving the loop leaves this batch uncommitted, so commit the part of it that was printed.
        await consumer.commit([{ topic: batch.topic, partition: batch.partition, offset: printer.stoppedAt }]);
        return;
      }
    },
  };
}
