/** A connection with buffered responses. */
export interface Flushable {
  flush(): void;
}

/**
 * Defers responses to a microtask and flushes each connection's together. A shard completes many requests per wake-up, and
 * sending each response separately would cost one system call each.
 */
export class ResponseBatcher {
  #waiting: Flushable[] = [];

  add(connection: Flushable): void {
    this.#waiting.push(connection);
    if (this.#waiting.length === 1) queueMicrotask(() => this.#flush());
  }

  #flush(): void {
    const waiting = this.#waiting;
    this.#waiting = [];
    for (const connection of waiting) connection.flush();
  }
}
