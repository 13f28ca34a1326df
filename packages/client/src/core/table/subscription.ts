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

/** The subscription of a table or a stream on one connection. It hands over the node's messages in order, and grants credit for them. */
export class TableSubscription {
  readonly #link: TableLink;
  readonly #deserializers: Deserializers;
  readonly #listener: SubscriptionListener;
  readonly #stopping = new AbortController();
  readonly #credit = new TableCredit();
  /** The first is being read. The credit bounds them. */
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

  /** Resolves after `stop()`, and otherwise rejects. The node has ended the table by then. */
  async run(request: Request): Promise<void> {
    const { signal } = this.#stopping;
    const { connection, subscriptions, recentTopics } = this.#link.context;
    await this.#link.opened(signal);
    if (signal.aborted) return;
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
      await recentTopics.request(request.topic, () => subscriptions.inTurn(open));
      for (;;) await this.#readNext(request.topic);
    } catch (error) {
      if (signal.reason !== this) throw signal.aborted ? signal.reason : error;
    } finally {
      this.#link.tables.delete(id);
      const unsubscribe = () => connection.request({ unsubscribe: { subscriptionId: id } }, 'unsubscribe').then(ignore);
      // A table that the node might keep would count against the connection's limit, and never be read.
      if (session === connection.session && connection.welcome !== undefined && !this.#unread[0]?.message.error) {
        if (signal.reason !== this) this.#listener.onLost(false);
        await subscriptions
          .inTurn(unsubscribe)
          .catch(() => session === connection.session && connection.welcome && connection.reset('a table could not be closed'));
      }
      subscriptions.remove(id);
    }
  }

  stop(error: unknown = this): void {
    this.#stopping.abort(error);
    this.#wake();
  }

  /** Asks for another message with `isSynced`. The previous one must have arrived. */
  sync(): void {
    const { connection, subscriptions } = this.#link.context;
    const send = () => connection.request({ syncTable: { subscriptionId: this.#id } }, 'syncTable').then(ignore);
    subscriptions.inTurn(send).catch((error: unknown) => this.stop(error));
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
