import type { ErrorName, Failure } from '@millrace/protocol/errors';
import type { TopicId } from '@millrace/protocol/ids';
import type { ClusterCommands } from '../../cluster/node/admin-commands.js';
import type { TopicRoute } from '../../model/ports.js';
import type { Routing } from '../partitions/routing.js';
import { inFlightMax } from '../requests/map-bounded.js';
import { inRequest } from '../requests/queue.js';

/** A request's reference to a topic. The id takes precedence if present. */
export interface NamedTopic {
  readonly name: string;
  readonly topicId: TopicId | undefined;
}

export function resolveTopic({ view }: Routing, { name, topicId }: NamedTopic): TopicRoute | undefined {
  return topicId === undefined ? view.topic(name) : view.topicById(topicId);
}

/** Returns the error if the topic or partition does not exist. */
export function notFoundError(
  topic: TopicRoute | undefined,
  { topicId }: NamedTopic,
  partition: number,
): Extract<ErrorName, 'unknown-topic' | 'stale-topic-id' | 'unknown-partition'> | undefined {
  if (topic === undefined) return topicId === undefined ? 'unknown-topic' : 'stale-topic-id';
  return partition >= 0 && partition < topic.partitions.length ? undefined : 'unknown-partition';
}

const waitingMax = 10_000;

interface Waiter {
  readonly size: number;
  readonly ready: (failure: Failure | undefined) => void;
}

/**
 * Auto-creates topics that clients write to. Requests that need such a topic wait here in arrival order, each holding a
 * copy of its data.
 */
export class MissingTopics {
  readonly #routing: Routing;
  readonly #commands: ClusterCommands;
  readonly #sizeMax: number;
  readonly #waiting = new Map<string, Waiter[]>();
  /** Topics whose create command has not been sent to the controller yet. */
  readonly #queued: string[] = [];
  #inFlight = 0;
  #count = 0;
  #size = 0;

  constructor(routing: Routing, commands: ClusterCommands, sizeMax: number) {
    this.#sizeMax = sizeMax;
    this.#routing = routing;
    this.#commands = commands;
  }

  /** Also true for a topic that now exists while earlier requests are still waiting for it, so that none is overtaken. */
  isMissing(name: string): boolean {
    return this.#waiting.has(name) || this.#routing.topic(name) === undefined;
  }

  /**
   * Creates the topic and calls `ready` once, asynchronously, with `undefined` if the caller should look the topic up
   * again. If this returns a failure, `ready` is never called. `size` is the number of bytes that the caller holds while it
   * waits.
   */
  ensure(name: string, ready: (failure: Failure | undefined) => void, size = 0): Failure | undefined {
    const others = this.#waiting.get(name);
    if (others === undefined && !this.#routing.view.autoCreateTopics) return { error: 'unknown-topic' };
    if (this.#count >= waitingMax || this.#size + size > this.#sizeMax) return { error: 'overloaded' };
    this.#count += 1;
    this.#size += size;
    const waiter = { size, ready: inRequest(ready) };
    if (others !== undefined) others.push(waiter);
    else {
      this.#waiting.set(name, [waiter]);
      this.#queued.push(name);
      this.#createNext();
    }
    return undefined;
  }

  /** Creates only a few topics at a time, because other clients share the controller's limited queue. */
  #createNext(): void {
    const names = this.#queued.splice(0, inFlightMax - this.#inFlight);
    this.#inFlight += names.length;
    for (const name of names) void this.#create(name);
  }

  async #create(name: string): Promise<void> {
    const created = await this.#commands.createTopic({ name, configs: {} }, false);
    this.#inFlight -= 1;
    this.#createNext();
    const waiting = this.#waiting.get(name) ?? [];
    this.#waiting.delete(name);
    this.#count -= waiting.length;
    // `topic-exists` means that another request created it first.
    const failure = created.ok || created.error.error === 'topic-exists' ? undefined : created.error;
    for (const { size, ready } of waiting) {
      this.#size -= size;
      ready(failure);
    }
  }
}
