// Reads one page of a topic's current rows, in the order of their keys, for the admin API (../http/admin/records.ts). A row is
// the latest record of a key.
//
// It reuses the mechanism of live tables (docs/internals/tables.md). A table is a subscription that first sends all rows that
// match a filter, which is called its load, and then their changes. This file opens a table whose messages stay in this process,
// and keeps the lowest keys after those of the previous page. With the keys `a` to `z`, `after: 'c'` and `countMax: 2`, the page
// has `d` and `e`, and `next` is `e`.
//
// If the node's copy of the topic in memory (its view) has all rows, they arrive in key order, so the table is closed as soon as
// the page is full. Otherwise they arrive in log order, and the whole load must be read.

import { gunzipSync } from 'node:zlib';
import { assert } from '@millrace/common/assert';
import { failed, ok, type Result } from '@millrace/common/result';
import type { Failure } from '@millrace/protocol/errors';
import type { Row, Rows } from '@millrace/protocol/proto/generated/messages';
import { decodeServerMessage } from '@millrace/protocol/proto/messages';
import { byteString, type RecordFilter } from '@millrace/protocol/record-filter';
import { newSelection } from '../subscriptions/selection.js';
import { type Steps, waitFor } from '../subscriptions/steps.js';
import { ConnectionSubscriptions } from '../subscriptions/subscriptions.js';
import type { RequestFlow } from './lookup.js';
import type { Table } from './table.js';
import type { Tables } from './tables.js';
import { TopicRead, type TopicRequest } from './topic-read.js';

export interface ListingRequest extends TopicRequest {
  readonly flow: RequestFlow;
  readonly filter: RecordFilter;
  /** The last key of the previous page, with one character for each byte. */
  readonly after: string | undefined;
  readonly countMax: number;
  /** The bytes of rows in the page. The last row may take the page beyond this. */
  readonly sizeMax: number;
}

export interface Listing {
  readonly rows: readonly Row[];
  /** The `after` of the next page, if there is one. */
  readonly next: string | undefined;
}

type Outcome = Result<Listing, Failure>;

const tableId = 1;

export const sizeOfRow = ({ key, value, headers }: Row) =>
  headers.reduce(
    (sum, each) => sum + 64 + each.name.length + (each.value?.length ?? 0),
    (key?.length ?? 0) + (value?.length ?? 0),
  );

export function listRows(tables: Tables, request: ListingRequest, done: (outcome: Outcome) => void): void {
  const filter = request.access.checkFiltered(request.topic, request.filter, { isCurrentOnly: true, narrows: true });
  TopicRead.start(tables.reads, { ...request, isCurrentOnly: true }, filter, (read) => readPage(tables, read, request), done);
}

function* readPage(tables: Tables, read: TopicRead<Listing>, request: ListingRequest): Steps<Outcome> {
  const { topic, flow, after } = request;
  // This waits for a topic that is new, and for partitions without a leader.
  const ends = yield* read.findEnds();
  if (!ends.ok) return ends;
  const owner = new ConnectionSubscriptions(tables.subscriptions, flow, { onEvent: () => undefined });
  read.atEnd(() => {
    owner.close();
    tables.subscriptions.sendBudget.close(flow);
  });
  return yield* waitFor<Outcome>((done) => {
    const onFailed = (failure: Failure) => done(failed(failure));
    // `hidesPast` keeps the table from reusing rows that were encoded for another table before this request, and may be outdated.
    // A table may overdraw its credit (the bytes that it may send) by one message, so 1 byte gets one message at a time.
    const open = { id: tableId, topic, selection: newSelection(read.filter), credit: 1, hidesPast: true, onFailed };
    const failure = tables.open({ ...open, checkpoint: new Uint8Array() }, owner);
    if (failure !== undefined) return onFailed(failure);
    const table = owner.find(tableId) as Table;
    const { keys = [], prefixes = [''] } = read.filter.keys ?? {};
    const isOneRange = keys.length === 0 && prefixes.length === 1;
    if (isOneRange && after?.startsWith(prefixes[0] as string)) table.startAfter(Buffer.from(after, 'latin1'));
    let page: Page | undefined;
    flow.onMessage = (bytes) => {
      const message = rowsIn(bytes);
      if (message === undefined || !read.isWanted()) return;
      // A complete load starts with `isReset`. One that lacks a partition does not, and is ignored, because another follows.
      if (message.isReset) page = new Page(request);
      page?.add((message.compressed.length > 0 && rowsIn(gunzipSync(message.compressed))) || message);
      flow.quota?.chargeSent(0, bytes.length);
      const isFull = page?.ceiling !== undefined && isOneRange && table.hasCompleteView;
      // `floor` is set in the last message of a load. Until then, credit lets the table send its next message.
      if (page !== undefined && (isFull || message.floor !== null)) done(ok(page.finish()));
      else owner.addCredit(tableId, message.size);
    };
  });
}

function rowsIn(bytes: Uint8Array): Rows | undefined {
  const message = decodeServerMessage(bytes);
  assert(message.ok, 'the messages of a table are valid');
  return message.value.body === 'rows' ? message.value.rows : undefined;
}

class Page {
  /** Set once the page has dropped a key. It then takes no key above this one. */
  ceiling: string | undefined;
  readonly #request: ListingRequest;
  /** A key has one row for each partition that it was written to. */
  #byKey = new Map<string, readonly Row[]>();

  constructor(request: ListingRequest) {
    this.#request = request;
  }

  add({ rows, logStarts }: Rows): void {
    const { after, countMax, sizeMax } = this.#request;
    for (const row of rows) {
      const key = byteString(row.key as Uint8Array);
      if ((after !== undefined && key <= after) || key > (this.ceiling ?? key)) continue;
      this.#byKey.set(key, [...(this.#byKey.get(key) ?? []).filter(({ partition }) => partition !== row.partition), row]);
    }
    const starts = new Map(logStarts.map(({ partition, offset }) => [partition, offset]));
    const sorted = [...this.#byKey].sort(([one], [other]) => (one < other ? -1 : 1));
    let size = 0;
    this.#byKey = new Map();
    for (const [index, [key, all]] of sorted.entries()) {
      if (index === countMax || size > sizeMax) {
        this.ceiling = sorted[index - 1]?.[0];
        break;
      }
      const kept = all.filter(({ partition, offset }) => offset >= (starts.get(partition) ?? 0));
      size += kept.reduce((sum, row) => sum + sizeOfRow(row), 0);
      this.#byKey.set(key, kept);
    }
  }

  finish(): Listing {
    const compare = (one: Row, other: Row) =>
      (one.timestampMs ?? -1) - (other.timestampMs ?? -1) || one.partition - other.partition;
    const newest = [...this.#byKey.values()].flatMap((rows) => rows.toSorted(compare).slice(-1));
    return { rows: newest.filter(({ value, isTooLarge }) => value !== null || isTooLarge), next: this.ceiling };
  }
}
