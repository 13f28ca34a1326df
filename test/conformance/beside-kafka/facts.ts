import { createHash } from 'node:crypto';
import { noUuid } from '../../../ts/wire/kafka/field.js';
import { layout } from '../../../ts/wire/records/layout.js';

/** What an answer says that a client could act on, by the path of each field. Whatever two honest brokers may choose differently is left out. */
export type Facts = Readonly<Record<string, unknown>>;

/** Words for people, and what belongs to one installation. */
const untold = new Set([
  ...['errorMessage', 'batchIndexErrorMessage', 'documentation'],
  ...['clusterId', 'logDir', 'totalBytes', 'usableBytes'],
]);
/** Of these it only matters whether there is one: they are compared as the values that say "none". */
const chosen = new Map<string, readonly unknown[]>([
  ['topicId', [noUuid]],
  ['port', [-1, 0]],
  ['producerId', [-1]],
  ['sessionId', [0]],
  ['logAppendTimeMs', [-1]],
]);
/** Rows are known by these, as their order is a broker's own choice. */
const rowKeys = [
  ...['name', 'topic', 'groupId', 'key', 'resourceType', 'resourceName', 'memberId'],
  ...['index', 'partitionIndex', 'partition', 'apiKey', 'batchIndex'],
];

/** Kafka counts them from 0, a node by its starts. */
const epochs = new Set(['leaderEpoch', 'epoch']);

/** What a broker has chosen. */
export interface Choices {
  /** By which the questions know it, as of the ids of members. */
  readonly names: ReadonlyMap<unknown, string>;
  /** Of a new partition. */
  readonly leaderEpoch: number;
}

export function factsOf(answer: unknown, { names, leaderEpoch }: Choices): Facts {
  const facts: Record<string, unknown> = {};
  const note = (path: string, key: string, value: unknown): void => {
    // No list of aborted transactions is an empty one to every client.
    if (untold.has(key) || (key === 'abortedTransactions' && value === null)) return;
    if (value instanceof Uint8Array)
      facts[path] = key === 'records' ? batchesIn(value, leaderEpoch) : Buffer.from(value).toString('hex');
    else if (epochs.has(key) && value !== -1) facts[path] = Number(value) - leaderEpoch;
    else if (Array.isArray(value) && value.every(isRow)) noteRows(path, value);
    else if (isRow(value)) for (const [name, field] of Object.entries(value)) note(`${path}.${name}`, name, field);
    else facts[path] = names.get(value) ?? (chosen.get(key)?.includes(value) === false ? 'some' : value);
  };
  const noteRows = (path: string, rows: readonly Row[]): void => {
    const seen = new Map<string, number>();
    for (const row of rows) {
      const id = rowKeys.flatMap((key) => (key in row ? [names.get(row[key]) ?? String(row[key]).slice(0, 60)] : [])).join(' ');
      seen.set(id, (seen.get(id) ?? 0) + 1);
      note(`${path}[${id}${seen.get(id) === 1 ? '' : ` #${seen.get(id)}`}]`, '', row);
    }
  };
  note('', '', answer);
  return facts;
}

/** Those of `ours` that `theirs` has otherwise or not at all, and the reverse; of a row that only one of them has, one line. */
export function differencesOf(ours: Facts, theirs: Facts): readonly string[] {
  const lines = [...new Set([...Object.keys(ours), ...Object.keys(theirs)])].flatMap((path) => {
    const [own, other] = [ours, theirs].map((facts) => JSON.stringify(facts[path]));
    if (own === other) return [];
    if (own !== undefined && other !== undefined) return [`${path}: ${own}, Kafka ${other}`];
    const [who, lacking] = own === undefined ? ['Kafka', ours] : ['we', theirs];
    return [`${firstLacking(path, lacking)}: only ${who}`];
  });
  return [...new Set(lines)];
}

/** The shortest beginning of a path that ends with a row and with which none of the facts begins. */
function firstLacking(path: string, facts: Facts): string {
  const beginnings = [...path.matchAll(/\]/g)].map(({ index }) => path.slice(0, index + 1));
  return beginnings.find((beginning) => !Object.keys(facts).some((known) => known.startsWith(beginning))) ?? path;
}

type Row = Readonly<Record<string, unknown>>;

function isRow(value: unknown): value is Row {
  return typeof value === 'object' && value !== null && !Array.isArray(value);
}

/** Whole ones: Kafka also sends the beginning of the next, which clients throw away. */
function batchesIn(records: Uint8Array, leaderEpoch: number): readonly string[] {
  const bytes = Buffer.from(records);
  const batches: string[] = [];
  for (let at = 0; at + layout.prefixSize <= bytes.length; ) {
    const end = at + layout.prefixSize + bytes.readInt32BE(at + layout.length);
    if (end > bytes.length) break;
    const digest = createHash('sha256').update(bytes.subarray(at + layout.magic, end));
    batches.push(
      `${bytes.readBigInt64BE(at)} in epoch ${bytes.readInt32BE(at + layout.leaderEpoch) - leaderEpoch}: ${digest.digest('hex').slice(0, 8)}`,
    );
    at = end;
  }
  return batches;
}
