import type { Ack } from './events.js';

/**
 * Tracks how long each producer has to wait for acknowledgements. A gap is a time in which a partition had an unacknowledged
 * record and acknowledged none. Gaps are per partition, because the other partitions continue while one has no leader.
 */
export class AckGaps {
  readonly #partitionsCount: number;
  readonly #clients = new Map<string, { readonly lastAcks: Map<string, Ack>; longestMs: number }>();

  constructor(clients: readonly string[], partitionsCount: number) {
    this.#partitionsCount = partitionsCount;
    for (const name of clients) this.#clients.set(name, { lastAcks: new Map(), longestMs: 0 });
  }

  record(ack: Ack): void {
    const client = this.#clients.get(ack.client);
    if (client === undefined) return;
    const waitingSinceMs = Math.max(ack.sentMs, client.lastAcks.get(ack.partition)?.ackedMs ?? 0);
    client.longestMs = Math.max(client.longestMs, ack.ackedMs - waitingSinceMs);
    client.lastAcks.set(ack.partition, ack);
  }

  /** Returns each client's longest gap among those that ended since the previous call. */
  takeLongest(): ReadonlyMap<string, number> {
    const longest = new Map([...this.#clients].map(([name, { longestMs }]) => [name, longestMs]));
    for (const client of this.#clients.values()) client.longestMs = 0;
    return longest;
  }

  /** Returns the clients for which some partition has not yet acknowledged a record that was sent at or after a time. */
  waitingSince(timeMs: number): readonly string[] {
    const isWaiting = (acks: readonly Ack[]) => acks.filter(({ sentMs }) => sentMs >= timeMs).length < this.#partitionsCount;
    return [...this.#clients].filter(([, { lastAcks }]) => isWaiting([...lastAcks.values()])).map(([name]) => name);
  }
}
