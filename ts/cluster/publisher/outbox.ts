import type { ShardAssignment } from '../../model/assignment.js';

interface NumberedAssignment {
  readonly number: number;
  readonly assignment: ShardAssignment;
}

/**
 * Queues assignments so that each shard has only one in flight, because a shard rejects a change to a partition that it is
 * still changing. The queues are bounded by the limit on pending changes.
 */
export class Outbox {
  readonly #send: (number: number, assignment: ShardAssignment) => void;
  /** One queue per shard. The first item is in flight. */
  readonly #queues = new Map<number, NumberedAssignment[]>();

  constructor(send: (number: number, assignment: ShardAssignment) => void) {
    this.#send = send;
  }

  get isEmpty(): boolean {
    return [...this.#queues.values()].every((queue) => queue.length === 0);
  }

  add(number: number, assignment: ShardAssignment): void {
    const queue = this.#queues.get(assignment.shard) ?? [];
    this.#queues.set(assignment.shard, queue);
    queue.push({ number, assignment });
    if (queue.length === 1) this.#send(number, assignment);
  }

  /** Called when a shard has finished an assignment. Sends it the next one. */
  done(number: number, shard: number): void {
    const queue = this.#queues.get(shard);
    if (queue?.[0]?.number !== number) return;
    queue.shift();
    const next = queue[0];
    if (next !== undefined) this.#send(next.number, next.assignment);
  }

  /** Drops all queued assignments. */
  clear(): void {
    this.#queues.clear();
  }
}
