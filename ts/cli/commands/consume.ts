// `millrace consume`: its options, their checks, and the setup of a read. The parts are in ../consume: a `Source` delivers
// batches from a plain consumer or a consumer group, a `Printer` formats them, and a `ConsumeTracker` decides when the command
// ends. With `--search`, the node searches the records instead (search.ts).

import type { Client, ConsumerEvent, ConsumerStart, StartPosition } from '@millrace/client';
import { isLast } from '@millrace/client/internal/core/consumer/positions';
import { Inspector } from '@millrace/client/internal/registry/inspector';
import { parseDuration } from '@millrace/common/quantities';
import type { ExitReason } from '../../model/exit-codes.js';
import { connectAdmin } from '../client/admin.js';
import { clientOptions } from '../client/bootstrap.js';
import { withClient } from '../client/client-session.js';
import { parseRecord } from '../client/pairs.js';
import { Progress } from '../client/progress.js';
import { checkedPartition, existingTopic } from '../client/topics.js';
import { defineCommand, failWith, type Invocation, type Terminal } from '../command.js';
import { watchBucket } from '../consume/bucket-watch.js';
import { ConsumeTracker } from '../consume/consume-tracker.js';
import { keyFilterOptions, parseKeyFilter } from '../consume/filter-options.js';
import { formatHelp, jsonFormat, parseFormat } from '../consume/formats.js';
import { endOffsets, offsetRanges, parseEnd, parseFrom, timeForms } from '../consume/from.js';
import { Output } from '../consume/output.js';
import { Printer } from '../consume/printer.js';
import { type SearchSettings, search } from '../consume/search.js';
import { EndOffsets, groupSource, plainSource, type Source } from '../consume/sources.js';
import { registryOf } from '../schema/arguments.js';
import { UsageError } from '../usage-error.js';

const options = {
  from: {
    kind: 'text',
    short: 'f',
    value: 'POSITION',
    help: `where to start: beginning (or earliest), end (or latest: new records only), an offset, -N (the newest N records of each topic that match), ${timeForms} (default: end, or beginning with --until, --search or --sample)`,
  },
  until: {
    kind: 'text',
    short: 'u',
    value: 'POSITION',
    help: 'stop each partition before this position, and exit without waiting for new records: end, an offset, or a time as for --from, which stands for the first record at or after it',
  },
  partition: { kind: 'count', short: 'p', value: 'N', help: 'read only this partition (default: all)' },
  ...keyFilterOptions,
  header: { kind: 'list', value: 'NAME=VALUE', help: 'print only the records that have this header, and every other one given' },
  sample: {
    kind: 'text',
    value: 'DURATION',
    help: 'of the stored records, print only the first of each key in each interval, such as 10s or 5m; new records are all printed',
  },
  search: {
    kind: 'text',
    short: 's',
    value: 'QUERY',
    help: 'have the node search the stored records, print the matches merged by time, and exit; terms: key=KEY, key=PREFIX*, header.NAME=VALUE, value.FIELD=VALUE (also <, <=, >, >=), a word, and -TERM to exclude; times in --from and --until then select records by their own timestamps',
  },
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
  format: { kind: 'text', value: 'TEMPLATE', help: formatHelp },
  raw: { kind: 'flag', help: 'do not decode records that carry a schema ID' },
  ...clientOptions,
} as const;

/** The events after which a partition may never reach the end offset that `--until` found. */
const logLossEvents: ReadonlySet<ConsumerEvent['type']> = new Set([
  'truncated',
  'topic-deleted',
  'topic-recreated',
  'partition-removed',
]);

type Options = Invocation<typeof options>['options'];

interface ConsumeSettings extends SearchSettings {
  readonly group: string | undefined;
  readonly sampleMs: number | undefined;
  readonly idleMs: number | undefined;
}

export const command = defineCommand({
  summary: 'Print the records of one or more topics, one value per line',
  example: 'millrace consume numbers --from beginning --max 10',
  positionals: [{ name: 'TOPIC', help: 'topic name', isRepeated: true }],
  options,
  run({ options: flags, positionals }, terminal) {
    const settings = parseSettings(flags);
    return withClient(flags, terminal, (client, addresses) => {
      const warn = (problem: string) => terminal.error(`millrace: warning: ${problem}\n`);
      const inspector = flags.raw ? undefined : new Inspector(registryOf(addresses), warn);
      const topics = [...new Set(positionals)];
      if (settings.search === undefined) return consume(client, topics, { ...settings, inspector }, terminal);
      return search(client, connectAdmin(addresses, true), topics, { ...settings, inspector }, terminal);
    });
  },
});

function parseSettings(flags: Options): ConsumeSettings {
  const { partition, group, isolation, max = Number.POSITIVE_INFINITY } = flags;
  const until = flags.until === undefined ? undefined : parseEnd('--until', flags.until);
  const from = parseFrom(flags.from ?? ((until ?? flags.search ?? flags.sample) === undefined ? 'end' : 'beginning'));
  checkSearch(flags, from);
  if (until !== undefined && isAfter(from, until)) throw new UsageError(`--from ${flags.from} is after --until ${flags.until}`);
  if (flags.json && flags.format !== undefined) throw new UsageError('--json and --format cannot be used together');
  const format = flags.json ? jsonFormat : flags.format === undefined ? undefined : parseFormat(flags.format);
  if (group === '') throw new UsageError('--group must not be empty');
  if (group !== undefined && partition !== undefined)
    throw new UsageError('--partition cannot be combined with --group, because the group assigns the partitions');
  if (group !== undefined && isLast(from))
    throw new UsageError(`--from ${flags.from} cannot be combined with --group; to move a group, use millrace group reset`);
  if (group !== undefined && until !== undefined)
    throw new UsageError('--until cannot be combined with --group; to exit once the group has caught up, use --idle-exit');
  const keys = parseKeyFilter(flags);
  const filter = flags.header.length === 0 ? keys : { ...keys, headers: parseRecord('header', flags.header) };
  if (group !== undefined && filter !== undefined)
    throw new UsageError(
      '--key, --key-prefix and --header cannot be combined with --group, because the group would commit past the other records',
    );
  const partitions = partition === undefined ? [] : [partition];
  return {
    search: flags.search,
    from,
    until,
    partitions,
    group,
    filter,
    sampleMs: parseSampleMs(flags),
    max,
    idleMs: parseIdleMs(flags['idle-exit']),
    isolation,
    format,
  };
}

function checkSearch({ search: query, group, 'idle-exit': idleExit }: Options, from: ConsumerStart): void {
  if (query !== undefined && (from === 'end' || (group ?? idleExit) !== undefined))
    throw new UsageError(
      '--search reads the stored records and exits, so it cannot be combined with --from end, --group or --idle-exit',
    );
}

/** Whether two times or two offsets are in the wrong order, which would print nothing. */
function isAfter(from: ConsumerStart, until: StartPosition): boolean {
  if (typeof from !== 'object' || typeof until !== 'object') return false;
  if ('time' in from && 'time' in until) return from.time > until.time;
  return 'offset' in from && 'offset' in until && from.offset > until.offset;
}

function parseSampleMs({ sample, group, search: query }: Options): number | undefined {
  if (sample === undefined) return undefined;
  if ((group ?? query) !== undefined) throw new UsageError('--sample cannot be combined with --group or --search');
  const ms = parseDuration(sample) ?? 0;
  if (ms > 0 && ms < 2 ** 32) return ms;
  throw new UsageError(`--sample must be a duration from 1ms to 49d, such as 10s or 5m, not "${sample}"`);
}

function parseIdleMs(text: string | undefined): number | undefined {
  if (text === undefined) return undefined;
  const seconds = /^\d+(\.\d+)?$/.test(text) ? Number(text) : 0;
  if (seconds > 0 && seconds <= 2_000_000) return seconds * 1000;
  throw new UsageError(`--idle-exit must be a positive number of seconds, such as 2 or 0.5, not "${text}"`);
}

async function consume(
  client: Client,
  topics: readonly string[],
  settings: ConsumeSettings,
  terminal: Terminal,
): Promise<ExitReason> {
  const { from, until, partitions, group, filter, sampleMs, max, isolation } = settings;
  const byTopic = async <T>(lookUp: (topic: string) => Promise<T>) =>
    new Map(await Promise.all(topics.map(async (topic) => [topic, await lookUp(topic)] as const)));
  for (const topic of (await byTopic((name) => existingTopic(client, name))).values())
    for (const partition of partitions) checkedPartition(topic, partition);
  if (max === 0) return 'done';
  const ends =
    until && new EndOffsets(await byTopic((topic) => endOffsets(client, topic, { until, partitions, isolation }, terminal)));
  const showsProgress = terminal.isStderrTty && !terminal.isStdoutTty;
  const total = showsProgress ? await expectedRecordCount(client, topics, settings, ends) : undefined;
  let isDeleted = false;
  const tracker: ConsumeTracker = new ConsumeTracker(max, settings.idleMs, () => source.isAtEnd());
  const reading = {
    topics,
    isolation,
    signal: tracker.signal,
    onEvent: (event: ConsumerEvent) => {
      const text = eventText(event);
      if (text !== undefined) terminal.error(`millrace: ${event.topic} ${event.partition}: ${text}\n`);
      isDeleted ||= event.type === 'topic-deleted';
      if (logLossEvents.has(event.type)) ends?.abandon(event.topic, event.partition);
    },
    onSkip: () => tracker.noteProgress(),
  };
  const source: Source =
    group === undefined || isLast(from)
      ? plainSource(client, reading, { partitions, filter, sampleMs, from, ends })
      : groupSource(client, reading, group, from, terminal);
  // The loop below throws the same error.
  source.ready.then(
    () => tracker.startIdleTimer(),
    () => undefined,
  );
  for (const topic of topics) void watchBucket(client, topic, source, tracker, terminal);
  let isInterrupted = false;
  terminal.onInterrupt(() => {
    isInterrupted = true;
    tracker.end();
  });
  const output = new Output(terminal);
  const snapshot = () => ({ count: tracker.count, part: total && tracker.count / total });
  const progress = new Progress(terminal, snapshot, { prints: true });
  try {
    await source.printAll(new Printer(output, settings.format, settings.inspector), tracker, output);
  } finally {
    tracker.end();
    output.flush();
    progress.end();
  }
  await output.backpressure();
  if (isInterrupted) return failWith(terminal, `stopped by Ctrl-C; ${tracker.count} records printed`, 'interrupted');
  if (tracker.isIncomplete)
    return failWith(terminal, `the node is not responding; ${tracker.count} records printed, more may remain`);
  return isDeleted ? 'failed' : 'done';
}

/**
 * The expected record count for the progress bar: `--max`, or the records between the start position and the end.
 * Undefined if there are none, or if a group, a filter, sampling or `--from -N` decides what is read.
 */
async function expectedRecordCount(
  client: Client,
  topics: readonly string[],
  { from, partitions, isolation, group, filter, sampleMs, max }: ConsumeSettings,
  ends: EndOffsets | undefined,
): Promise<number | undefined> {
  if (max < Number.POSITIVE_INFINITY) return max;
  if ((group ?? filter ?? sampleMs) !== undefined || isLast(from)) return undefined;
  let total = 0;
  for (const topic of topics)
    for (const { partition, start, end } of await offsetRanges(client, topic, from, partitions, isolation))
      total += Math.max(0, (ends?.of(topic, partition) ?? end) - start);
  return total > 0 ? total : undefined;
}

function eventText(event: ConsumerEvent): string | undefined {
  switch (event.type) {
    case 'offset-out-of-range':
      return `offset ${event.requestedOffset} was removed by retention or deletion; continuing at offset ${event.offset}`;
    case 'truncated':
      return `the log was truncated to offset ${event.offset}; records printed at or after it no longer exist`;
    case 'topic-recreated':
      return 'the topic was deleted and recreated; the following records are from the new topic';
    case 'topic-deleted':
      return 'the topic was deleted';
    case 'partition-removed':
      return 'the topic was recreated without this partition';
    case 'partition-failed':
      return `${event.error.message}; retrying`;
    case 'partition-added':
      return undefined;
  }
}
