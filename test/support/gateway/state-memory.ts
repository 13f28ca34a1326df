// What a fuzzed session has learned about tables, pages of history and keys. Random fields almost never make a valid checkpoint,
// page position or write condition, so this completes those requests. It also counts which features the responses prove.

import type {
  GetRecordRequest,
  HistoryRequest,
  OpenTableRequest,
  Rows,
  ServerMessage,
  WriteRecordRequest,
} from '@millrace/protocol/proto/generated/messages';
import type { Draft } from '@millrace/protocol/proto/messages';
import type { Random } from '../../fault/crash/kill/random.mjs';

interface Bodies {
  readonly requestId: number;
  readonly openTable: OpenTableRequest;
  readonly history: HistoryRequest;
  readonly getRecord: GetRecordRequest;
  readonly writeRecord: WriteRecordRequest;
}
type Message = Draft<Bodies>;
type TableRequest = NonNullable<Message['openTable']>;

/** Sessions may read and write these state topics, but cannot delete them. Only the first fits the view. */
export const keptTopics = { small: 'kept-small', large: 'kept-large' };

export const stateFeatures = [
  'a table from the view',
  'a table that overflows the view',
  'the last rows from the view',
  'the last rows beyond the view',
  'a table that resumed from a checkpoint',
  'a table that went on after more credit',
  'a first page of history',
  'an older page of history',
  'a turn',
  'a write that created a key',
  'a write that replaced a value',
  'a write that was read back',
] as const;
type Feature = (typeof stateFeatures)[number];

/** The latest table with a checkpoint, of a user and of a visitor. Sessions share them, because any node must accept one. */
const resumable = new Map<boolean, TableRequest>();

export class StateMemory {
  readonly #random: Random;
  readonly #isVisitor: boolean;
  readonly #reach: (feature: Feature) => void;
  readonly #tables = new Map<number, { readonly request: TableRequest; spentSize: number; wasReset: boolean }>();
  #olderPage: Message['history'];
  #update: Message['writeRecord'];

  constructor(random: Random, isVisitor: boolean, reach: (feature: Feature) => void) {
    this.#random = random;
    this.#isVisitor = isVisitor;
    this.#reach = reach;
  }

  /** Returns a random message with the fields that let it succeed. */
  complete(message: Message): Message {
    const random = this.#random;
    const { openTable, history, writeRecord } = message;
    if (openTable) {
      const { subscriptionId = 0, keys, ...rest } = openTable;
      const fresh = { ...rest, ...(keys && random.chance(0.3) && { keys }), last: random.pick([0, 0, 0, 1, 5, 500]) };
      const resumed = random.chance(0.25) ? resumable.get(this.#isVisitor) : undefined;
      return { openTable: { ...(resumed ?? fresh), subscriptionId } };
    }
    if (history) {
      const { filter, partitions: _, ...rest } = history;
      return { history: (random.chance(0.7) && this.#olderPage) || { ...rest, ...(filter && random.chance(0.3) && { filter }) } };
    }
    if (!writeRecord?.change || !this.#update) return message;
    // The condition is kept, so that a second write without a read conflicts.
    const { value = null, writeId = '' } = writeRecord.change;
    const change = { ...this.#update.change, ...(value && { value }), writeId, timestampMs: Date.now() };
    return { writeRecord: { ...this.#update, change } };
  }

  onSent({ openTable: request }: Message): void {
    if (request) this.#tables.set(request.subscriptionId ?? 0, { request, spentSize: 0, wasReset: false });
  }

  onReceived(message: ServerMessage, { history, getRecord, writeRecord }: Message = {}): void {
    if (message.body === 'rows') this.#onRows(message.rows);
    if (message.body === 'history' && history) {
      const { batches, before, topicId } = message.history;
      if (batches.length > 0) this.#reach(history.before?.length ? 'an older page of history' : 'a first page of history');
      this.#olderPage = before.length > 0 ? { ...history, before, topicId } : undefined;
    }
    if (message.body === 'getRecord' && getRecord && message.getRecord.position) {
      const { topic = '', key = new Uint8Array(), turnMs } = getRecord;
      const batch = Buffer.from(message.getRecord.batch);
      // The batch has one record, whose offset is the base offset plus the last offset delta.
      const condition = batch.length > 0 && { ifOffset: Number(batch.readBigInt64BE(0)) + batch.readInt32BE(23) };
      this.#update = { topic, key, change: { position: message.getRecord.position, ...condition } };
      if (turnMs) this.#reach('a turn');
      if (batch.includes('write-id')) this.#reach('a write that was read back');
    }
    if (message.body === 'writeRecord' && writeRecord?.change && message.writeRecord.result && !message.writeRecord.result.error)
      this.#reach(writeRecord.change.ifOffset === undefined ? 'a write that created a key' : 'a write that replaced a value');
  }

  #onRows({ subscriptionId, rows, compressed, checkpoint, size, isReset, isSynced }: Rows): void {
    const table = this.#tables.get(subscriptionId);
    if (table === undefined) return;
    const { topic, last, credit = 0 } = table.request;
    const hasRows = rows.length > 0 || compressed.length > 0;
    if (hasRows && table.spentSize > credit) this.#reach('a table that went on after more credit');
    table.spentSize += size;
    table.wasReset ||= isReset;
    if (checkpoint.length > 0) resumable.set(this.#isVisitor, { ...table.request, checkpoint });
    if (isSynced && table.request.checkpoint?.length && !table.wasReset) this.#reach('a table that resumed from a checkpoint');
    if (hasRows && topic === keptTopics.small) this.#reach(last ? 'the last rows from the view' : 'a table from the view');
    if (hasRows && topic === keptTopics.large)
      this.#reach(last ? 'the last rows beyond the view' : 'a table that overflows the view');
  }
}
