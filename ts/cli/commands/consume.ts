import type { Client, ConsumerEvent, Isolation, RecordFilter, TopicDescription } from '@millrace/client';
import { Inspector } from '@millrace/client/internal/registry/inspector';
import type { ExitReason } from '../../model/exit-codes.js';
import { clientOptions } from '../client/bootstrap.js';
import { withClient } from '../client/client-session.js';
import { parseRecord } from '../client/pairs.js';
import { Progress } from '../client/progress.js';
import { checkedPartition, existingTopic } from '../client/topics.js';
import { defineCommand, type Invocation, type Terminal } from '../command.js';
import { watchBucket } from '../consume/bucket-watch.js';
import { ConsumeTracker } from '../consume/consume-tracker.js';
import { keyFilterOptions, parseKeyFilter } from '../consume/filter-options.js';
import { type From, isLast, offsetRanges, parseFrom } from '../consume/from.js';
import { Output } from '../consume/output.js';
import { Printer } from '../consume/printer.js';
import { groupSource, plainSource, type Source } from '../consume/sources.js';
import { registryOf } from '../schema/arguments.js';
import { UsageError } from '../usage-error.js';

const options = {
  from: {
    kind: 'text',
    short: 'f',
    value: 'POSITION',
    default: 'end',
    help: 'where to start: beginning (or earliest), end (or latest: new records only), an offset, -N (the last N records of each partition), or a time as @MILLISECONDS or @ISO8601',
  },
  partition: { kind: 'count', short: 'p', value: 'N', help: 'read only this partition (default: all)' },
  ...keyFilterOptions,
  header: { kind: 'list', value: 'NAME=VALUE', help: 'print only the records that have this header, and every other one given' },
  max: { kind: 'count', short: 'n', value: 'N', help: 'exit after N records' },
  'idle-exit': { kind: 'text', value: 'SECONDS', help: 'exit once caught up and no record has arrived for this long' },
  isolation: {
    kind: 'choice',
    choices: ['read_committed', 'read_uncommitted'],
    default: 'read_committed',
    help: 'read_uncommitted also prints the records of open and aborted transactions',
  },
  group: {
    kind: 'text',
    short: 'g',
    value: 'GROUP',
    help: 'join this consumer group: share the partitions with its other members, continue at its committed offsets, and commit what is printed; --from applies only where it has no offset',
  },
  json: {
    kind: 'flag',
    short: 'j',
    help: 'print one JSON object per record: topic, partition, offset, timestamp, key, value, headers, and decodedKey and decodedValue if they have a schema',
  },
  raw: { kind: 'flag', help: 'do not decode records that carry a schema ID' },
  ...clientOptions,
} as const;

type Options = Invocation<typeof options>['options'];

interface ConsumeSettings {
  readonly from: From;
  readonly partition: number | undefined;
  readonly group: string | undefined;
  readonly filter: RecordFilter | undefined;
  readonly max: number;
  readonly idleMs: number | undefined;
  readonly isolation: Isolation;
  readonly json: boolean;
  readonly inspector?: Inspector | undefined;
}

export const command = defineCommand({
  summary: 'Print the records of a topic, one value per line',
  example: 'millrace consume numbers --from beginning --max 10',
  positionals: [{ name: 'TOPIC', help: 'topic name' }],
  options,
  run({ options: flags, positionals: [topic = ''] }, terminal) {
    const settings = parseSettings(flags);
    return withClient(flags, terminal, (client, addresses) => {
      const warn = (problem: string) => terminal.error(`millrace: warning: ${problem}\n`);
      const inspector = flags.raw ? undefined : new Inspector(registryOf(addresses), warn);
      return consume(client, topic, { ...settings, inspector }, terminal);
    });
  },
});

function parseSettings(flags: Options): ConsumeSettings {
  const { partition, group, isolation, json, max = Number.POSITIVE_INFINITY } = flags;
  const from = parseFrom(flags.from);
  if (group === '') throw new UsageError('--group must not be empty');
  if (group !== undefined && partition !== undefined)
    throw new UsageError('--partition cannot be combined with --group, because the group assigns the partitions');
  if (group !== undefined && isLast(from))
    throw new UsageError(`--from ${flags.from} cannot be combined with --group; to move a group, use millrace group reset`);
  const keys = parseKeyFilter(flags);
  const filter = flags.header.length === 0 ? keys : { ...keys, headers: parseRecord('header', flags.header) };
  if (group !== undefined && filter !== undefined)
    throw new UsageError(
      '--key, --key-prefix and --header cannot be combined with --group, because the group would commit past the other records',
    );
  return { from, partition, group, filter, max, idleMs: parseIdleMs(flags['idle-exit']), isolation, json };
}

function parseIdleMs(text: string | undefined): number | undefined {
  if (text === undefined) return undefined;
  const seconds = /^\d+(\.\d+)?$/.test(text) ? Number(text) : 0;
  if (seconds > 0 && seconds <= 2_000_000) return seconds * 1000;
  throw new UsageError(`--idle-exit must be a positive number of seconds, such as 2 or 0.5, not "${text}"`);
}

async function consume(client: Client, name: string, settings: ConsumeSettings, terminal: Terminal): Promise<ExitReason> {
  const topic = await existingTopic(client, name);
  const { from, partition, group, filter, max, isolation } = settings;
  const chosen = partition === undefined ? [] : [checkedPartition(topic, partition)];
  if (max === 0) return 'done';
  const total = terminal.isStderrTty && !terminal.isStdoutTty ? await expectedRecordCount(client, topic, settings) : undefined;
  const starts = isLast(from) ? await offsetRanges(client, name, from, chosen, isolation) : [];
  const events = new EventPrinter(terminal);
  const tracker: ConsumeTracker = new ConsumeTracker(max, settings.idleMs, () => source.isAtEnd());
  const reading = {
    topic: name,
    from: isLast(from) ? ('end' as const) : from,
    isolation,
    signal: tracker.signal,
    onEvent: (event: ConsumerEvent) => events.print(event),
    onSkip: () => tracker.noteProgress(),
  };
  const source: Source =
    group === undefined
      ? plainSource(client, { ...reading, filter }, chosen, starts)
      : groupSource(client, reading, group, terminal);
  // The loop below throws the same error.
  source.ready.then(
    () => tracker.startIdleTimer(),
    () => undefined,
  );
  void watchBucket(client, name, source, tracker, terminal);
  let isInterrupted = false;
  terminal.onInterrupt(() => {
    isInterrupted = true;
    tracker.end();
  });
  const output = new Output(terminal);
  const progress = new Progress(terminal, () => tracker.snapshot(total), { prints: true });
  try {
    await source.printAll(new Printer(output, settings.json, settings.inspector), tracker, output);
  } finally {
    tracker.end();
    output.flush();
    progress.end();
  }
  await output.backpressure();
  if (isInterrupted) terminal.error(`millrace: stopped by Ctrl-C; ${tracker.count} records printed\n`);
  if (isInterrupted) return 'interrupted';
  if (tracker.isIncomplete)
    terminal.error(`millrace: the node is not responding; ${tracker.count} records printed, more may remain\n`);
  return events.isDeleted || tracker.isIncomplete ? 'failed' : 'done';
}

/**
 * The expected record count for the progress bar: `--max`, or the records between the start position and the current end.
 * Undefined if there are none, or if a group or a filter decides what is read.
 */
async function expectedRecordCount(
  client: Client,
  topic: TopicDescription,
  { from, partition, group, filter, max, isolation }: ConsumeSettings,
): Promise<number | undefined> {
  if (max < Number.POSITIVE_INFINITY) return max;
  if (group !== undefined || filter !== undefined) return undefined;
  const ranges = await offsetRanges(client, topic.name, from, partition === undefined ? [] : [partition], isolation);
  const total = ranges.reduce((sum, { start, end }) => sum + Math.max(0, end - start), 0);
  return total > 0 ? total : undefined;
}

/** Prints consumer events to stderr, in order with the records. */
class EventPrinter {
  readonly #terminal: Terminal;
  isDeleted = false;

  constructor(terminal: Terminal) {
    this.#terminal = terminal;
  }

  print(event: ConsumerEvent): void {
    const text = this.#describe(event);
    if (text !== undefined) this.#terminal.error(`millrace: ${event.topic} ${event.partition}: ${text}\n`);
  }

  #describe(event: ConsumerEvent): string | undefined {
    switch (event.type) {
      case 'offset-out-of-range':
        return `offset ${event.requestedOffset} was removed by retention or deletion; continuing at offset ${event.offset}`;
      case 'truncated':
        return `the log was truncated to offset ${event.offset}; records printed at or after it no longer exist`;
      case 'topic-recreated':
        return 'the topic was deleted and recreated; the following records are from the new topic';
      case 'topic-deleted':
        this.isDeleted = true;
        return 'the topic was deleted';
      case 'partition-removed':
        return 'the topic was recreated without this partition';
      case 'partition-failed':
        return `${event.error.message}; retrying`;
      case 'partition-added':
        return undefined;
    }
  }
}
