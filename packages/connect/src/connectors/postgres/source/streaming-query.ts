import type { Duplex } from 'node:stream';
import type pg from 'pg';
import type { Database } from '../database.js';

/** The queued bytes at which the socket is paused. The rest of the current read, at most 64 KiB, is still queued. */
const queuedSizeMax = 32 * 1024;

/**
 * A query whose results are read in batches of bounded size, with back-pressure on the socket. The driver calls `submit` and
 * the `handle` methods.
 */
export abstract class StreamingQuery<Item> implements pg.Submittable {
  protected readonly socket: Duplex;
  readonly #sql: string;
  #items: Item[] = [];
  #size = 0;
  #isComplete = false;
  #failure: Error | undefined;
  #wake: (() => void) | undefined;

  constructor(database: Database, sql: string) {
    this.socket = database.client.connection.stream;
    this.#sql = sql;
  }

  /** Returns the items that have arrived, waiting for at least one. Returns none once the query is complete. */
  async next(): Promise<Item[]> {
    if (this.#items.length === 0 && !this.#isComplete && this.#failure === undefined) {
      await new Promise<void>((resolve) => {
        this.#wake = resolve;
        this.socket.resume();
      });
    }
    if (this.#failure !== undefined) throw this.#failure;
    const items = this.#items;
    this.#items = [];
    this.#size = 0;
    return items;
  }

  submit(connection: pg.Connection): void {
    connection.query(this.#sql);
  }

  handleError(error: Error): void {
    this.#failure ??= error;
    this.#notify();
  }

  handleCommandComplete(): void {
    this.#isComplete = true;
    this.socket.resume();
    this.#notify();
  }

  handleRowDescription(): void {
    // The caller knows the columns.
  }

  handleReadyForQuery(): void {
    // The query has already completed or failed.
  }

  protected push(item: Item, size: number): void {
    this.#items.push(item);
    this.#size += size;
    if (this.#size >= queuedSizeMax) this.socket.pause();
    this.#notify();
  }

  #notify(): void {
    this.#wake?.();
    this.#wake = undefined;
  }
}
