// The scheduler's storage, which scheduler.ts and topic-jobs.ts use. The scheduler keeps jobs, which are records that it appends
// to their topics later. Each job has a timer, which says when it is due, and whose position is that time, made unique
// (timers.ts).
//
// This file uses __scheduled_jobs, a compacted topic with one partition, as a key-value store on disk. A row is the latest record
// of a key. Rows are read with the SDK's `history` call, which finds records by key or key prefix in the node's key index, newest
// first. So neither the scheduler's memory nor its start time grows with the number of jobs. Only the timers of paused jobs,
// which may not run for now, are all in memory (paused.ts).
//
// `put` buffers a change, and `store` appends the buffer on the condition that the log has not grown. Say the log ends at 100.
// After four calls of `put`, `store` writes offsets 100 to 103, or fails if another scheduler has taken offset 100. A row's
// fields are in a record header, so that a tombstone can have them too. See docs/internals/scheduler.md.
//
// | Key                    | Header `row` (JSON) | Value                                          |
// | topics                 | the topics          |                                                |
// | topic/TOPIC_ID         | `TopicRow`          |                                                |
// | job/TOPIC_ID/ID        | `JobRow`            | the `JobRecord`, or a tombstone once it is over |
// | due/TOPIC_ID/POSITION  | ID, size and author |                                                |
// | paused/TOPIC_ID/…      | as in `due`         |                                                |
// | request/TOPIC_ID/HASH  | `RequestRow`        | always a tombstone (requests.ts)               |
// | sending/TOPIC_ID       |                     | `SendingRow`                                   |

import { type Client, type KeyFilter, text } from '@millrace/client';
import { rethrow } from '@millrace/client/internal/core/invalid-records';
import { bufferOf, concatBytes } from '@millrace/common/bytes';
import type { TopicId } from '@millrace/protocol/ids';
import { scheduleTopic } from '@millrace/protocol/internal-topics';
import type { Offset } from '@millrace/protocol/offset';
import { filterLimits } from '@millrace/protocol/record-filter';
import { batchOf, type NewRecord } from '@millrace/protocol/records/build';
import { hexOf, type Position, parseHex, prefixesOf, type RangeRead, rangeRecordsMax, type Timer } from './timers.js';

export interface TopicRow {
  /** The number of the topic's jobs. */
  readonly count: number;
  /** No `due` row of the topic is below this position, so a new scheduler starts to read there. It is in hexadecimal. */
  readonly from: string;
}

export interface JobRow {
  /** The position of the job's timer, in hexadecimal. */
  readonly position: string;
  readonly everyMs?: number | undefined;
  /** For a repeating job: the client that scheduled it, whose permissions each run needs. */
  readonly author?: string | undefined;
  /**
   * The first due time as it was requested. `delayMs` is dropped at the first run. Both are kept only to compute the time again
   * if the node's clock turns out to have been ahead.
   */
  readonly atMs?: number | undefined;
  readonly delayMs?: number | undefined;
  /** Set for a repeating job: a hash of the record and the times as they were requested. */
  readonly hash?: string | undefined;
  /**
   * The request that changed the job last. A failover can store only some batches of a request, without its `request` row. This
   * field then shows the retry which jobs are done.
   */
  readonly request?: string | undefined;
}

export interface Row<Fields> {
  readonly fields: Fields;
  readonly isDeleted: boolean;
  readonly timestamp: number;
  /** Set only if the read's `needsValue` asked for it. */
  readonly value?: string | undefined;
}

type TimerKind = 'due' | 'paused';

export const keys = {
  topics: 'topics',
  topic: (topicId: TopicId) => `topic/${topicId}`,
  job: (topicId: TopicId, id: string) => `job/${topicId}/${id}`,
  timer: (kind: TimerKind, topicId: TopicId, hex: string) => `${kind}/${topicId}/${hex}`,
  request: (topicId: TopicId, hash: string) => `request/${topicId}/${hash}`,
  sending: (topicId: TopicId) => `sending/${topicId}`,
};

const header = Buffer.from('row');
/** A lookup reads the whole batch of each row, so batches are kept small. */
const batchSize = 16 << 10;

export type LogClient = Pick<Client, 'history'> & { readonly admin: Pick<Client['admin'], 'listOffsets' | 'importBatches'> };

/**
 * Reads and writes the scheduler's records. Each append names the log end offset that it expects, which fences a former leader.
 * After any error, open a new instance.
 */
export class Rows {
  readonly #client: LogClient;
  /** The offset of the first change that has not been stored. */
  #storedEnd: number;
  #batches: Uint8Array[] = [];
  #records: NewRecord[] = [];
  #size = 0;
  #nextOffset: number;

  static async open(client: LogClient): Promise<Rows> {
    const [end] = await client.admin.listOffsets(scheduleTopic, 'end', [0]);
    if (end === undefined || end.error !== undefined) throw end?.error;
    return new Rows(client, end.offset);
  }

  private constructor(client: LogClient, end: number) {
    this.#client = client;
    this.#storedEnd = end;
    this.#nextOffset = end;
  }

  get nextOffset(): number {
    return this.#nextOffset;
  }

  get isBatchFull(): boolean {
    return this.#size >= batchSize;
  }

  /** A `value` of null deletes the row. Its fields can then still be read, until compaction removes the tombstone. */
  put(key: string, fields: unknown, value: string | null, timestamp: number): void {
    const json = JSON.stringify(fields);
    const headers = fields === undefined ? [] : [{ name: header, value: Buffer.from(json) }];
    this.#records.push({ timestamp, key: Buffer.from(key), value: value === null ? null : Buffer.from(value), headers });
    this.#size += key.length + (json?.length ?? 0) + (value?.length ?? 0);
    this.#nextOffset += 1;
  }

  /** Ends the current record batch. The changes in one batch are stored together or not at all. */
  endBatch(): void {
    const baseOffset = (this.#nextOffset - this.#records.length) as Offset;
    if (this.#records.length > 0) this.#batches.push(batchOf(this.#records, { baseOffset }));
    this.#records = [];
    this.#size = 0;
  }

  async store(): Promise<void> {
    this.endBatch();
    if (this.#batches.length === 0) return;
    const batches = concatBytes(this.#batches.splice(0));
    await this.#client.admin.importBatches({ topic: scheduleTopic, partition: 0, expectedEndOffset: this.#storedEnd, batches });
    this.#storedEnd = this.#nextOffset;
  }

  /** Returns the latest stored row of each key that has one. */
  async read<Fields>(wanted: Iterable<string>, needsValue = (_key: string) => true): Promise<Map<string, Row<Fields>>> {
    const rows = new Map<string, Row<Fields>>();
    for (const missing of keyFilters(wanted)) {
      // A key leaves the filter once it is found, so its older versions are not read.
      for (let before: string | undefined; missing.size > 0;) {
        const page = await this.#page<Fields>({ keys: [...missing] }, before, 2 * missing.size, needsValue);
        for (const [key, row] of page.rows) if (missing.delete(key)) rows.set(key, row);
        before = page.before;
        if (before === undefined) break;
      }
    }
    return rows;
  }

  /** Yields, a page at a time, the latest row of each job for which that row has a timestamp of at least `timeMs`. */
  async *readJobsSince(timeMs: number): AsyncGenerator<readonly (readonly [string, Row<JobRow>])[]> {
    const [first] = await this.#client.admin.listOffsets(scheduleTopic, { time: timeMs }, [0]);
    if (first === undefined || first.error !== undefined) throw first?.error;
    let before: string | undefined;
    for (let isDone = first.offset >= this.#storedEnd; !isDone; isDone ||= before === undefined) {
      const page = await this.#page<JobRow>({ keyPrefixes: ['job/'] }, before, rangeRecordsMax, () => false);
      [before, isDone] = [page.before, (page.firstOffset ?? 0) <= first.offset];
      const latest = await this.read<JobRow>(page.rows.flatMap(([key, row]) => (row.timestamp >= timeMs ? [key] : [])));
      yield [...latest].filter(([, row]) => row.timestamp >= timeMs);
    }
  }

  /** Reads a topic's timers from `from` up to `until`. It stops after `rangeRecordsMax` records, with an incomplete result. */
  async readTimers(kind: TimerKind, topicId: TopicId, from: Position, until: Position): Promise<RangeRead> {
    const keyPrefixes = prefixesOf(from, until).map((prefix) => keys.timer(kind, topicId, prefix));
    const [timers, seen, known] = [[] as Timer[], [] as Position[], new Set<string>()];
    let before: string | undefined;
    do {
      const page = await this.#page<[string, number, string | null]>(
        { keyPrefixes },
        before,
        rangeRecordsMax - seen.length,
        () => false,
      );
      for (const [key, { fields, isDeleted }] of page.rows) {
        const position = parseHex(key.slice(key.lastIndexOf('/') + 1));
        if (!isDeleted && !known.has(key))
          timers.push({ position, id: fields[0], size: fields[1], author: fields[2] ?? undefined });
        known.add(key);
        seen.push(position);
      }
      before = page.before;
    } while (before !== undefined && seen.length < rangeRecordsMax);
    return { timers, seen };
  }

  putTimer(kind: TimerKind, topicId: TopicId, position: Position, timer: Timer | undefined, timestamp: number): void {
    const fields = timer && [timer.id, timer.size, timer.author];
    this.put(keys.timer(kind, topicId, hexOf(position)), fields, timer ? '' : null, timestamp);
  }

  /** Reads up to `limit` matching records, newest first, including replaced ones. `before` continues an earlier page. */
  async #page<Fields>(filter: KeyFilter, before: string | undefined, limit: number, needsValue: (key: string) => boolean) {
    const options = { filter, before, limit, keyDeserializer: text.deserialize, onError: rethrow };
    const page = await this.#client.history(scheduleTopic, options);
    const rows = page.records.reverse().map(({ key, value, headers, timestamp }): [string, Row<Fields>] => {
      const json = headers[0]?.value;
      const fields = json && JSON.parse(bufferOf(json).toString());
      const content = value !== null && needsValue(key as string) ? bufferOf(value).toString() : undefined;
      return [key as string, { fields, isDeleted: value === null, timestamp, value: content }];
    });
    return { rows, before: page.before, firstOffset: page.records.at(-1)?.offset };
  }
}

/** Splits the keys into sets that each fit in one filter. */
function* keyFilters(wanted: Iterable<string>): Generator<Set<string>> {
  let [filter, size] = [new Set<string>(), 0];
  for (const key of new Set(wanted)) {
    if (filter.size === filterLimits.keysMax || size + filterLimits.keySizeMax > filterLimits.keysSizeMax) {
      yield filter;
      [filter, size] = [new Set(), 0];
    }
    filter.add(key);
    size += Buffer.byteLength(key);
  }
  yield filter;
}
