// Checks what docs/live-data.md promises for a table or stream whose status is `live`, at every moment of a run.
//
// A write is acknowledged at 10 s, and the table does not get it. If the table's node has fallen silent before that, the table must be
// stale by 12 s. If the node goes on sending heartbeats, it must itself declare the table stale by 12 s. Only when it does both in
// turn do the times add up: after a last heartbeat at 11.5 s, the table must be stale by 13.5 s.

import { type Client, type ConsumerRecord, type Table, type TableStatus, text } from '@millrace/client';
import { TableLink } from '../../packages/client/src/core/table/link.js';
import { StreamSource } from '../../packages/client/src/react/stream.js';
import type { Report } from './report.js';
import { network } from './runtime/network.js';

/** The documented 2 s. The SDK lets a heartbeat be 10 ms later than that, and both its time and the timer are rounded to 1 ms. */
const lagMsMax = 2012;
/** A table is also checked whenever its status or its contents change. */
const pollMs = 100;

/** An acknowledged write. The values of a key ascend. */
export interface Write {
  readonly value: number;
  readonly ackedMs: number;
  /** The record's timestamp is at least this. */
  readonly sentWallMs: number;
}

interface LiveTableOptions {
  readonly name: string;
  readonly intervalMs: number;
  /** The acknowledged writes of each key, oldest first. */
  readonly writes: ReadonlyMap<string, readonly Write[]>;
  readonly report: Report;
}

/** Opens a table, and reports a violation whenever it is live without a write that it must have. */
export function openCheckedTable(open: () => Table<string, number>, options: LiveTableOptions): Table<string, number> {
  const { opened: table, connection } = openWithConnection(open);
  const check = checkWhileLive({ status: () => table.status, get: (key) => table.get(key) }, connection, options);
  table.on('status', check);
  table.on('change', check);
  return table;
}

type TextRecord = ConsumerRecord<string | null, string | null>;

/**
 * The same for a stream that keeps its last `limit` records. `writeOf` returns the key and
 * the value under which a record is in `writes`. With `isWhole`, the log has all writes, and the stream must skip none.
 */
export function openCheckedStream(
  client: Client,
  stream: { readonly topic: string; readonly limit: number; readonly isWhole: boolean },
  writeOf: (record: TextRecord) => readonly [key: string, value: number],
  options: LiveTableOptions,
): void {
  const { topic, limit, isWhole } = stream;
  const settings = { from: 'beginning', limit, keyDeserializer: text.deserialize, valueDeserializer: text.deserialize } as const;
  let isCheckDue = false;
  const onChange = () => {
    if (!isCheckDue) setTimeout(readAndCheck);
    isCheckDue = true;
  };
  const { opened: source, connection } = openWithConnection(() => new StreamSource(client, topic, settings, onChange));
  /** The highest value that the stream has shown for each key. */
  const highest = new Map<string, number>();
  const fail = (problem: string) => options.report.onViolation('wrong-value', `${options.name}: a stream of ${topic} ${problem}`);
  /** Returns the values that the stream shows for a key, and notes the highest. */
  const look = (key: string) => {
    const values = source
      .read()
      .records.map(writeOf)
      .flatMap(([each, value]) => (each === key ? value : []));
    highest.set(key, Math.max(highest.get(key) ?? -1, ...values));
    return values;
  };
  const get = (key: string) => {
    const { records } = source.read();
    // A poll can come between a change and its check.
    if (isCheckDue) look(key);
    // A full list need not have had the writes from before its first record.
    const fromMs = records.length === limit ? (records[0]?.timestamp as number) : Number.NEGATIVE_INFINITY;
    const pushedOut = options.writes.get(key)?.findLast(({ sentWallMs }) => sentWallMs <= fromMs);
    return Math.max(highest.get(key) ?? -1, pushedOut?.value ?? -1);
  };
  const check = checkWhileLive({ status: () => source.read().status, get }, connection, options);
  function readAndCheck() {
    isCheckDue = false;
    const { records, status, error } = source.read();
    if (status === 'closed') fail(`has closed: ${error}`);
    if (new Set(records.map(({ partition, offset }) => `${partition}/${offset}`)).size < records.length)
      fail('has a record twice');
    for (const [key, writes] of options.writes) {
      const values = look(key);
      const [first = 0, last = 0] = [values[0], values.at(-1)];
      const skipped = writes.find(({ value }) => value > first && value < last && !values.includes(value));
      if (isWhole && skipped !== undefined && status === 'live') fail(`has ${values} for ${key}, without ${skipped.value}`);
    }
    check();
  }
}

type Connection = TableLink['context']['connection'];

/** Checks at intervals, and whenever the returned function is called. */
function checkWhileLive(
  reader: { status(): TableStatus; get(key: string): number | undefined },
  connection: Connection,
  { name, intervalMs, writes, report }: LiveTableOptions,
): () => void {
  /** When the node sent the last heartbeat that has arrived. */
  let heartbeatMs = Number.NEGATIVE_INFINITY;
  connection.listen({
    onNotification: (message) => {
      if (message.body === 'heartbeat') heartbeatMs = connection.localTimeOf(message.heartbeat.nowMs);
    },
  });
  const check = () => {
    const [nowMs, allowedMs] = [performance.now(), lagMsMax + intervalMs + network.longestDelayMs];
    for (const [key, ofKey] of writes) {
      const shown = reader.get(key);
      const missing = ofKey[ofKey.findLastIndex(({ value }) => value <= (shown ?? -1)) + 1];
      if (missing === undefined) continue;
      const { value, ackedMs } = missing;
      if (heartbeatMs - ackedMs <= allowedMs && nowMs - Math.max(ackedMs, heartbeatMs) <= allowedMs) continue;
      const ages = `${value} was acknowledged ${Math.round(nowMs - ackedMs)} ms ago, and its last heartbeat sent ${Math.round(nowMs - heartbeatMs)} ms ago`;
      report.onViolation('live-but-behind', `${name}: a live reader has ${shown} for ${key}; ${ages}`);
    }
  };
  let wasLive = false;
  const checkIfLive = () => {
    const isLive = reader.status() === 'live';
    if (wasLive || isLive) check();
    wasLive = isLive;
  };
  setInterval(checkIfLive, pollMs);
  return checkIfLive;
}

/** A client does not expose its connection, but a new table at once asks its link whether that is open. */
function openWithConnection<T>(open: () => T) {
  const { opened } = TableLink.prototype;
  const links: TableLink[] = [];
  TableLink.prototype.opened = function (signal) {
    links.push(this);
    return opened.call(this, signal);
  };
  const result = open();
  TableLink.prototype.opened = opened;
  return { opened: result, connection: (links[0] as TableLink).context.connection };
}
