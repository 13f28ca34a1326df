import { gunzipSync } from 'node:zlib';
import { concatBytes } from '@millrace/common/bytes';
import type { Failure } from '@millrace/protocol/errors';
import { decodeServerMessage } from '@millrace/protocol/proto/messages';
import { parseFilter } from '@millrace/protocol/record-filter';
import { expect } from 'vitest';
import type { Frame } from '../../../ts/gateway/sockets/frame.js';
import { Flow, type SocketWriter } from '../../../ts/gateway/subscriptions/backpressure.js';
import { tableSelectionOf } from '../../../ts/gateway/subscriptions/selection.js';
import { ConnectionSubscriptions } from '../../../ts/gateway/subscriptions/subscriptions.js';
import type { Table } from '../../../ts/gateway/tables/table.js';
import { type FilterHarness, stateOf, unwrap, type Wanted } from './filter-harness.js';

export interface WantedTable extends Pick<Wanted, 'keys' | 'credit' | 'quota'> {
  readonly intervalMs?: number;
  readonly last?: number;
}

/** A table of a `FilterHarness`, which checks each message against everything that was written. */
export class TableClient implements SocketWriter {
  readonly canSendFile = false;
  readonly subscriptions: ConnectionSubscriptions;
  /** The key of each row that has arrived. */
  readonly received: string[] = [];
  /** The offset of each key's value. */
  shown = new Map<string, number>();
  isLive = false;
  failure: Failure | undefined;
  /** Timestamps rise with the offsets, so an offset is enough for the floor. */
  #floor = 0;
  readonly #staged = new Map<string, number>();
  readonly #harness: FilterHarness;
  readonly #keys: Wanted['keys'];
  readonly #last: number;
  /** The last stable offset when the sync that is still to come was asked for. */
  #awaitedEnd: number | undefined;

  constructor(harness: FilterHarness, { keys, credit = 1 << 30, intervalMs = 0, last = 0, quota }: WantedTable = {}) {
    const flow = new Flow(this, { onWritable: () => undefined, onStalled: () => undefined });
    flow.quota = quota;
    harness.sendBudget.open(flow);
    this.subscriptions = new ConnectionSubscriptions(harness.subscriptions, flow, { onEvent: () => expect.unreachable() });
    this.#harness = harness;
    this.#keys = keys;
    this.#last = last;
    this.#awaitedEnd = harness.partition.lastStable;
    const selection = unwrap(tableSelectionOf(unwrap(parseFilter({ keys, headers: [] })), intervalMs, last));
    const onFailed = (failure: Failure) => {
      this.failure = failure;
    };
    this.failure = harness.tables.open(
      { id: 7, topic: 't', selection, credit, checkpoint: new Uint8Array(0), hidesPast: false, onFailed },
      this.subscriptions,
    );
  }

  addCredit(size: number): void {
    this.subscriptions.addCredit(7, size);
  }

  sync(): void {
    if (this.#awaitedEnd !== undefined) return;
    this.#awaitedEnd = this.#harness.partition.lastStable;
    (this.subscriptions.find(7) as Table).sync();
  }

  send({ parts }: Frame): void {
    const decoded = unwrap(decodeServerMessage(concatBytes(parts)));
    if (decoded.body !== 'rows') return void expect(decoded.body).toBe('heartbeat');
    const { isReset, compressed, isPartial, isSynced, isLive, floor } = decoded.rows;
    const content = compressed.length === 0 ? decoded : unwrap(decodeServerMessage(gunzipSync(compressed)));
    const { rows, logStarts } = content.body === 'rows' ? content.rows : expect.unreachable();
    this.isLive = isLive;
    if (isReset) this.#staged.clear();
    for (const { key: bytes, value, offset, headers, isTooLarge } of rows) {
      const [key, record] = [Buffer.from(bytes ?? []).toString(), this.#harness.records.get(offset)];
      expect(record).toMatchObject({ key, outcome: 'committed' });
      expect(this.#matches(key), `record ${offset} must not be sent`).toBe(true);
      expect(value && Buffer.from(value).toString().trimEnd()).toBe(record?.isTombstone || isTooLarge ? null : String(offset));
      const texts = headers.map(({ name, value }) => [name, value ?? []].map((part) => Buffer.from(part).toString()));
      expect(Object.fromEntries(texts)).toEqual(record?.headers ?? {});
      this.received.push(key);
      if (value === null) this.#staged.delete(key);
      else this.#staged.set(key, offset);
    }
    for (const start of logStarts) for (const [key, offset] of this.#staged) if (offset < start.offset) this.#staged.delete(key);
    if (isPartial) return;
    for (const [key, offset] of this.#staged) expect(offset).toBeGreaterThanOrEqual(this.shown.get(key) ?? 0);
    this.#floor = floor?.offset ?? this.#floor;
    this.shown = new Map([...this.#staged].filter(([, offset]) => offset >= this.#floor));
    if (isSynced) this.#expectSynced(this.#awaitedEnd ?? expect.unreachable());
  }

  #matches(key: string | null): key is string {
    const keys = this.#keys;
    return key !== null && (keys === undefined || keys.keys.includes(key) || keys.prefixes.some((each) => key.startsWith(each)));
  }

  get #records() {
    const { records, partition } = this.#harness;
    const isReadable = (offset: number) => offset >= partition.logStart && offset < partition.lastStable;
    return [...records.values()].filter(
      ({ key, offset, outcome }) => outcome === 'committed' && isReadable(offset) && this.#matches(key),
    );
  }

  /** Each key has its record as of `end`, or a later one. */
  #expectSynced(end: number): void {
    this.#awaitedEnd = undefined;
    const records = this.#records;
    for (const [key, last] of new Map(records.filter(({ offset }) => offset < end).map((record) => [record.key, record]))) {
      const allowed = records.filter((record) => record.key === key && record.offset >= last.offset);
      expect(
        allowed.map(({ offset, isTombstone, size = 0 }) =>
          isTombstone || size > 8 << 20 || offset < this.#floor ? undefined : offset,
        ),
      ).toContain(this.shown.get(key ?? ''));
    }
  }

  /** Call when nothing is pending. */
  expectComplete(): void {
    expect([this.failure, this.isLive, this.#awaitedEnd]).toEqual([undefined, true, undefined]);
    expect(this.shown).toEqual(stateOf(this.#records.filter(({ offset }) => offset >= this.#floor)));
    if (this.#last === 0) expect(this.#floor).toBe(0);
  }

  bufferedSize = () => 0;
  terminate = () => expect.unreachable('terminated');
}
