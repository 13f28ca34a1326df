import type { Client, ConsumerEvent, Isolation, ListedOffset, RecordFilter, StartPosition } from '@millrace/client';
import type { Terminal } from '../command.js';
import type { ConsumeTracker } from './consume-tracker.js';
import type { OffsetRange } from './from.js';
import type { Output } from './output.js';
import type { Printer } from './printer.js';

/** Where `millrace consume` gets its records: from a consumer of its own, or as a member of a group. */
export interface Source {
  readonly ready: Promise<void>;
  /** The next offset to read, if it reads this partition. */
  offsetOf(partition: number): number | undefined;
  /** Whether every partition that it reads has reached its end offset. */
  isAtEnd(): Promise<boolean>;
  printAll(printer: Printer, tracker: ConsumeTracker, output: Output): Promise<void>;
}

interface Reading {
  readonly topic: string;
  readonly from: StartPosition;
  readonly isolation: Isolation;
  readonly signal: AbortSignal;
  readonly onEvent: (event: ConsumerEvent) => void;
  readonly onSkip: () => void;
}

const maxBufferedBytes = 8 << 20;

/** Reads `partitions`, or all if there are none. `starts` overrides the start position. */
export function plainSource(
  client: Client,
  { topic, ...options }: Reading & { readonly filter: RecordFilter | undefined },
  partitions: readonly number[],
  starts: readonly OffsetRange[],
): Source {
  const consumer = client.consumer({
    ...options,
    topics: [{ topic, ...(partitions.length > 0 && { partitions }) }],
    maxBufferedBytes,
  });
  // Seeking instead of listing the partitions keeps those that are added later in the subscription.
  for (const { partition, start } of starts) consumer.seek(topic, partition, { offset: start });
  /** The ends when the topic was first found idle. With a filter, they keep moving as long as other records are written. */
  let idleEnds: readonly ListedOffset[] | undefined;
  return {
    ready: consumer.ready(),
    offsetOf: (partition) => consumer.position(topic, partition)?.offset,
    async isAtEnd() {
      if (options.filter !== undefined) consumer.requestProgress();
      const ends = await client.admin.listOffsets(topic, 'end', partitions, { isolation: options.isolation });
      if (options.filter !== undefined && ends.every(({ error }) => error === undefined)) idleEnds ??= ends;
      return (idleEnds ?? ends).every((end) => (consumer.position(topic, end.partition)?.offset ?? end.offset) >= end.offset);
    },
    async printAll(printer, tracker, output) {
      for await (const batch of consumer.rawBatches()) {
        idleEnds = undefined;
        tracker.addRecords(await printer.print(batch, tracker.remaining));
        if (tracker.remaining === 0) return;
        output.flushSoon();
        const drained = output.backpressure();
        if (drained !== undefined) await tracker.pauseUntil(drained);
      }
    },
  };
}

/** Commits a record only after it has been written to stdout. */
export function groupSource(client: Client, { topic, ...options }: Reading, group: string, terminal: Terminal): Source {
  const consumer = client.consumer({
    ...options,
    group,
    topics: [topic],
    maxBufferedBytes,
    onError: ({ code, reason }) => {
      // The client reports a lost connection itself.
      if (code !== 'connection-lost') terminal.error(`millrace: group ${group}: ${reason}\n`);
    },
  });
  return {
    ready: consumer.ready(),
    offsetOf: (partition) => consumer.position(topic, partition)?.offset,
    async isAtEnd() {
      // While the group rebalances, more partitions may be on their way to this member.
      const [{ state }, lags] = await Promise.all([client.admin.describeGroup(group), consumer.lag()]);
      return consumer.memberId !== undefined && (state === 'Stable' || lags.length > 0) && lags.every(({ lag }) => lag === 0);
    },
    async printAll(printer, tracker, output) {
      for await (const batch of consumer.rawBatches()) {
        tracker.addRecords(await printer.print(batch, tracker.remaining));
        output.flush();
        const drained = output.backpressure();
        if (drained !== undefined) await tracker.pauseUntil(drained);
        if (printer.stoppedAt === undefined) continue;
        // Leaving the loop leaves this batch uncommitted, so commit the part of it that was printed.
        await consumer.commit([{ topic, partition: batch.partition, offset: printer.stoppedAt }]);
        return;
      }
    },
  };
}
