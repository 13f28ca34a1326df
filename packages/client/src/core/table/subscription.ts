// Runs the wire protocol of one table or stream on one connection (proto/millrace/v1/table.proto). A *table* (table.ts) is a
// client's copy of the latest value of each key of a topic, and a *stream* (stream.ts) has a topic's newest records. Both create
// a new subscription after each reconnect or failure.
//
// `run` sends the OpenTable request. The node then pushes Rows messages, first with the existing records and then with the
// changes. They arrive through the `TableLink`, which routes the messages of all tables of the client. Decompressing a message
// and preparing its deserializers are asynchronous, so messages wait in a queue and reach the listener in order.
//
// Two terms of the protocol:
//
// - *Credit* is the number of bytes that the node may still send. The client grants more as it reads (credit.ts).
// - A *sync* asks the node for a message with `isSynced`, which says that the table now has every write that was acknowledged
//   before the request. `table.ready()` waits for one.

import type { OpenTableRequest, OpenTableResponse, Rows } from '@millrace/protocol/proto/generated/messages';
import type { Draft } from '@millrace/protocol/proto/messages';
import { withAuthor } from '../consumer/batch.js';
import { connectionLost, fromTopicError, ProtocolError, type RawRecord } from '../errors.js';
import { type Deserializers, headerDecoder, prepareFor } from '../serde.js';
import { firstRoundSize, TableCredit } from './credit.js';
import type { LinkedTable, TableLink } from './link.js';

export interface RowRecord extends RawRecord {
  readonly isTooLarge: boolean;
}

/** A message whose rows are decompressed, and ready for the deserializers. */
export interface Update {
  readonly message: Rows;
  readonly records: readonly RowRecord[];
  readonly logStarts: Rows['logStarts'];
  readonly streamLoad: Rows['streamLoad'];
  /** When the node sent it, on the local monotonic clock. */
  readonly sentMs: number;
}

export interface SubscriptionListener extends Omit<LinkedTable, 'onRows'> {
  /** The request is about to be sent. It counts as the first sync. */
  onOpening?(): void;
  /** Called before the first update. */
  onOpened?(response: OpenTableResponse): void;
  onUpdate(update: Update): void;
}

type Request = Draft<OpenTableRequest> & { readonly topic: string };

const ignore = () => undefined;

export class TableSubscription {
  readonly #link: TableLink;
  readonly #deserializers: Deserializers;
  readonly #listener: SubscriptionListener;
  readonly #stopping = new AbortController();
  readonly #credit = new TableCredit();
  /** The messages that the listener has not got yet, oldest first. The first is being decoded. Credit limits their total size. */
  readonly #unread: { readonly message: Rows; readonly sentMs: number }[] = [];
  #id = 0;
  #wake: () => void = ignore;

  constructor(link: TableLink, deserializers: Deserializers, listener: SubscriptionListener) {
    this.#link = link;
    this.#deserializers = deserializers;
    this.#listener = listener;
  }

  /** When the node sent the oldest message that has not been handed over, if there is one. */
  get unreadSinceMs(): number | undefined {
    return this.#unread[0]?.sentMs;
  }

  /** Whether a message that has not been handed over says that the table is not live. */
  get hasUnreadStale(): boolean {
    return this.#unread.some(({ message }) => !message.isLive);
  }

  get isStopped(): boolean {
    return this.#stopping.signal.aborted;
  }

  /**
   * Opens the table on the node, and delivers its messages until it ends. Resolves if `stop()` without an error has ended it, and
   * otherwise rejects. In both cases the node no longer has the table.
   */
  async run(request: Request): Promise<void> {
    const { signal } = this.#stopping;
    const { connection, subscriptions, recentTopics } = this.#link.context;
    await this.#link.opened(signal);
    if (signal.aborted) return;
    // Tables share their IDs with consumers' subscriptions. This only reserves an ID, because the link delivers the messages.
    const { id } = subscriptions.add(request.topic, { handlePush: ignore, handleEvent: ignore, sync: ignore }, true);
    let session: number | undefined;
    const open = async () => {
      signal.throwIfAborted();
      session = connection.session;
      this.#listener.onOpening?.();
      const openTable = { subscriptionId: id, credit: firstRoundSize, ...request };
      const response = await connection.request({ openTable }, 'openTable');
      if (response.losesRows) this.#link.warnOfLostRows(request.topic);
      this.#listener.onOpened?.(response);
    };
    this.#id = id;
    this.#link.tables.set(id, this.#linked());
    try {
      // `withRequestSlot` limits the requests in flight, because thousands of subscriptions may open together after a reconnect.
      await recentTopics.request(request.topic, () => subscriptions.withRequestSlot(open));
      for (;;) await this.#readNext(request.topic);
    } catch (error) {
      if (signal.reason !== this) throw signal.aborted ? signal.reason : error;
    } finally {
      this.#link.tables.delete(id);
      const unsubscribe = () => connection.request({ unsubscribe: { subscriptionId: id } }, 'unsubscribe').then(ignore);
      // The node may still have the table, unless the connection has changed or the node has ended the table with an error. It
      // would count against the connection's limit and never be read. So the client unsubscribes, and reconnects if that fails.
      if (session === connection.session && connection.welcome !== undefined && !this.#unread[0]?.message.error) {
        if (signal.reason !== this) this.#listener.onLost(false);
        await subscriptions
          .withRequestSlot(unsubscribe)
          .catch(() => session === connection.session && connection.welcome && connection.reset('a table could not be closed'));
      }
      subscriptions.remove(id);
    }
  }

  /** Makes `run` end, and reject with `error` if one is given. The default, `this`, is only a marker for "no error". */
  stop(error: unknown = this): void {
    this.#stopping.abort(error);
    this.#wake();
  }

  /** Requests a sync. The `isSynced` message of the previous sync must have arrived. */
  sync(): void {
    const { connection, subscriptions } = this.#link.context;
    const send = () => connection.request({ syncTable: { subscriptionId: this.#id } }, 'syncTable').then(ignore);
    subscriptions.withRequestSlot(send).catch((error: unknown) => this.stop(error));
  }

  #linked(): LinkedTable {
    return {
      onRows: (message, sentMs) => {
        this.#unread.push({ message, sentMs });
        this.#wake();
      },
      onLinkChanged: this.#listener.onLinkChanged,
      onLost: (isHandover) => {
        this.stop(connectionLost(this.#link.context.connection.lastFailure));
        this.#listener.onLost(isHandover);
      },
    };
  }

  async #readNext(topic: string): Promise<void> {
    const { signal } = this.#stopping;
    const { connection, clock } = this.#link.context;
    const [next] = this.#unread;
    signal.throwIfAborted();
    if (next === undefined)
      return new Promise((resolve) => {
        this.#wake = resolve;
      });
    const { message, sentMs } = next;
    if (message.error !== null) throw fromTopicError(message.error, topic);
    const { rows, logStarts, streamLoad } =
      message.compressed.length === 0 ? message : await this.#decompress(message.compressed);
    const records = rows.map(({ key, value, partition, offset, timestampMs, headers, isTooLarge }) =>
      withAuthor({
        topic,
        partition,
        offset,
        timestamp: timestampMs ?? -1,
        key,
        value,
        headers: headers.map(({ name, value }) => ({ name: headerDecoder.decode(name), value })),
        isTooLarge,
      }),
    );
    await prepareFor(records, this.#deserializers, signal);
    signal.throwIfAborted();
    this.#unread.shift();
    this.#listener.onUpdate({ message, records, logStarts, streamLoad, sentMs });
    const grant = this.#credit.use(message.size, clock.monotonicMs() - sentMs);
    const change = grant > 0 ? { size: grant } : { withdrawnSize: -grant };
    if (grant !== 0) connection.post({ credit: { subscriptionId: this.#id, ...change } });
  }

  async #decompress(compressed: Uint8Array): Promise<Rows> {
    const decoded = this.#link.messages.decode(await this.#link.context.codecs.decompress('gzip', compressed));
    if (decoded.ok && decoded.value.body === 'rows') return decoded.value.rows;
    throw new ProtocolError('unexpected-reply', 'the node has sent compressed rows that cannot be decoded');
  }
}
