import type { Push } from '@millrace/protocol/proto/generated/messages';
import type { MillraceError } from '../errors.js';
import type { ConsumerEvent } from './events.js';
import type { PartitionReader } from './partition-reader.js';
import type { Position } from './positions.js';
import type { Sampler } from './sampler.js';

// The queue between the network and a consumer's loop. Each topic's `TopicReader` puts in what the node sends, and `BatchSource`
// takes it out in order as the application asks for records.
//
// A push is a message with record batches of one partition. The node sends pushes only while it has credit, a number of bytes
// that the reader grants again once a push has been read. Events and failures wait in the same queue, so that the application
// sees them after the records that preceded them. Their `onReached` is called when their turn comes, and returns false if they no
// longer apply, for example after a seek.

export const defaultMaxBufferedBytes = 4 * 1024 * 1024;

/** The reader that queued an item. It is notified when pushed bytes have been consumed. */
export interface ItemOwner {
  consumed(push: Push): void;
}

export type InboxItem =
  | {
      readonly kind: 'push';
      readonly owner: ItemOwner;
      readonly partition: PartitionReader;
      /** The partition's generation when the push arrived. A later seek makes the item stale. */
      readonly generation: number;
      readonly push: Push;
      readonly sampler?: Sampler | undefined;
      /** Records at or after this offset were truncated from the log after the push arrived, or will be pushed again. */
      limit: number;
    }
  /** The partition has no further records below `end`. */
  | {
      readonly kind: 'skip';
      readonly owner: ItemOwner;
      readonly partition: PartitionReader;
      readonly generation: number;
      readonly end: Position;
    }
  | { readonly kind: 'event'; readonly owner: ItemOwner; readonly event: ConsumerEvent; readonly onReached: () => boolean }
  | { readonly kind: 'failure'; readonly owner: ItemOwner; readonly error: MillraceError; readonly onReached: () => boolean };

/** A consumer's FIFO queue of unread pushes, events and failures. Its size is bounded by the credit granted to the server. */
export class Inbox {
  /** The slots before `#head` are cleared. A push can hold a megabyte, and with a backlog the queue is never empty. */
  #items: (InboxItem | undefined)[] = [];
  #head = 0;
  readonly #waiters: (() => void)[] = [];

  put(item: InboxItem): void {
    this.#items.push(item);
    this.notify();
  }

  take(): InboxItem | undefined {
    const item = this.#items[this.#head];
    if (item === undefined) return undefined;
    this.#items[this.#head++] = undefined;
    if (this.#head === this.#items.length || this.#head >= 1024) {
      this.#items = this.#items.slice(this.#head);
      this.#head = 0;
    }
    return item;
  }

  /** The queued items, oldest first. */
  queued(): InboxItem[] {
    return this.#items.slice(this.#head) as InboxItem[];
  }

  removeOwnedBy(owner: ItemOwner): void {
    this.#items = this.queued().filter((item) => item.owner !== owner);
    this.#head = 0;
  }

  /** Resolves when an item is added or `notify` is called. */
  waitForItem(): Promise<void> {
    return new Promise((resolve) => this.#waiters.push(resolve));
  }

  notify(): void {
    while (this.#waiters.length > 0) this.#waiters.shift()?.();
  }
}
