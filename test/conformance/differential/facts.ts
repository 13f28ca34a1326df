import { createHash } from 'node:crypto';
import { noUuid } from '@millrace/protocol/kafka/field';
import { attributeBits, layout } from '@millrace/protocol/records/header';

/**
 * The fields of a response that a client could act on, keyed by path. Anything that two correct brokers may choose
 * differently is left out.
 */
export type Facts = Readonly<Record<string, unknown>>;

/** Human-readable text and installation-specific values. */
const ignoredFields = new Set([
  ...['errorMessage', 'batchIndexErrorMessage', 'documentation'],
  ...['clusterId', 'logDir', 'totalBytes', 'usableBytes'],
]);
/** For these fields only presence matters. The listed values mean "none", and all other values compare as equal. */
const unsetValues = new Map<string, readonly unknown[]>([
  ['topicId', [noUuid]],
  ['port', [-1, 0]],
  ['producerId', [-1]],
  ['sessionId', [0]],
  ['logAppendTimeMs', [-1]],
  ['transactionStartTimeMs', [-1]],
  ['coordinatorEpoch', [-1]],
]);
/** Array elements are identified by these fields, because a broker may order them as it likes. */
const rowKeys = [
  ...['name', 'topic', 'topicName', 'groupId', 'key', 'resourceType', 'resourceName', 'memberId'],
  ...['index', 'partitionIndex', 'partition', 'apiKey', 'batchIndex', 'transactionalId', 'firstOffset'],
];

/** Epochs are compared relative to that of a new partition. */
const epochs = new Set(['leaderEpoch', 'epoch']);
/** Likewise for groups. Clients only compare positive epochs with each other. */
const groupEpochs = new Set(['memberEpoch', 'groupEpoch', 'assignmentEpoch']);

/** Brokers stamp transaction markers with their own clock. */
const timestamps = new Set(['timestamp', 'lastTimestamp']);
const startMs = Date.now();

/** Values that the broker chose, needed to normalize its responses. */
export interface BrokerChoices {
  /** Stable names for broker-chosen values, such as member ids. */
  readonly names: ReadonlyMap<unknown, string>;
  /** The leader epoch of a new partition. */
  readonly leaderEpoch: number;
  /** The epoch of a group's first assignment. */
  readonly groupEpoch: number;
}

export function factsOf(response: unknown, { names, leaderEpoch, groupEpoch }: BrokerChoices): Facts {
  const facts: Record<string, unknown> = {};
  const collect = (path: string, key: string, value: unknown): void => {
    // Every client treats a null list of aborted transactions as empty.
    if (ignoredFields.has(key) || (key === 'abortedTransactions' && value === null)) return;
    if (value instanceof Uint8Array)
      facts[path] = key === 'records' ? batchesIn(value, leaderEpoch) : Buffer.from(value).toString('hex');
    else if (epochs.has(key) && value !== -1) facts[path] = Number(value) - leaderEpoch;
    else if (groupEpochs.has(key) && Number(value) > 0) facts[path] = `first + ${Number(value) - groupEpoch}`;
    else if (timestamps.has(key) && Number(value) >= startMs) facts[path] = 'during the test';
    else if (Array.isArray(value) && value.every(isRow)) collectRows(path, value);
    else if (isRow(value)) for (const [name, field] of Object.entries(value)) collect(`${path}.${name}`, name, field);
    else facts[path] = names.get(value) ?? (unsetValues.get(key)?.includes(value) === false ? 'some' : value);
  };
  const collectRows = (path: string, rows: readonly Row[]): void => {
    const seen = new Map<string, number>();
    for (const row of rows) {
      const id = rowKeys.flatMap((key) => (key in row ? [names.get(row[key]) ?? String(row[key]).slice(0, 60)] : [])).join(' ');
      seen.set(id, (seen.get(id) ?? 0) + 1);
      collect(`${path}[${id}${seen.get(id) === 1 ? '' : ` #${seen.get(id)}`}]`, '', row);
    }
  };
  collect('', '', response);
  return facts;
}

/** Lists the facts that differ or that only one broker has. An array element that only one has yields a single line. */
export function differencesOf(ours: Facts, theirs: Facts): readonly string[] {
  const lines = [...new Set([...Object.keys(ours), ...Object.keys(theirs)])].flatMap((path) => {
    const [own, other] = [ours, theirs].map((facts) => JSON.stringify(facts[path]));
    if (own === other) return [];
    if (own !== undefined && other !== undefined) return [`${path}: ${own}, Kafka ${other}`];
    const [owner, lacking] = own === undefined ? ['Kafka', ours] : ['we', theirs];
    return [`${firstMissingPrefix(path, lacking)}: only ${owner}`];
  });
  return [...new Set(lines)];
}

/** Returns the shortest prefix of the path that ends at an array element and that no fact starts with. */
function firstMissingPrefix(path: string, facts: Facts): string {
  const prefixes = [...path.matchAll(/\]/g)].map(({ index }) => path.slice(0, index + 1));
  return prefixes.find((prefix) => !Object.keys(facts).some((known) => known.startsWith(prefix))) ?? path;
}

type Row = Readonly<Record<string, unknown>>;

function isRow(value: unknown): value is Row {
  return typeof value === 'object' && value !== null && !Array.isArray(value);
}

/** Summarizes the complete batches. Kafka also sends the start of the next batch, which clients discard. */
function batchesIn(records: Uint8Array, leaderEpoch: number): readonly string[] {
  const bytes = Buffer.from(records);
  const batches: string[] = [];
  for (let at = 0; at + layout.prefixSize <= bytes.length;) {
    const end = at + layout.prefixSize + bytes.readInt32BE(at + layout.length);
    if (end > bytes.length) break;
    batches.push(
      `${bytes.readBigInt64BE(at)} in epoch ${bytes.readInt32BE(at + layout.leaderEpoch) - leaderEpoch}: ${contentOf(bytes.subarray(at, end))}`,
    );
    at = end;
  }
  return batches;
}

/** Leaves out the producer id of a transactional batch, and the time and the coordinator epoch of a marker. */
function contentOf(batch: Buffer): string {
  const digestFrom = (start: number) => createHash('sha256').update(batch.subarray(start)).digest('hex').slice(0, 8);
  const attributes = batch.readInt16BE(layout.attributes);
  if ((attributes & attributeBits.transactional) === 0) return digestFrom(layout.magic);
  // The coordinator epoch and a header count of zero end a marker.
  if (attributes & attributeBits.control)
    return `marker ${attributes} ${batch.toString('hex', layout.producerEpoch, batch.length - 5)}`;
  return `transactional ${attributes} ${digestFrom(layout.producerEpoch)}`;
}
