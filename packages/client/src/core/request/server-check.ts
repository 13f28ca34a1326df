import { sleep } from '@millrace/common/async';
import { serverGraceMs } from '@millrace/protocol/services';
import { timerMsMax } from '../arguments.js';
import type { Context } from '../context.js';
import { NoServerError } from '../errors.js';

// Lets `client.request` fail quickly when nothing would answer, instead of waiting for its timeout. A request is a record in a
// topic, and a server is an application that reads that topic with `client.serve`. The caller (caller.ts) asks the node whether
// the topic has one, and keeps asking for 750 ms before it throws a `NoServerError`.

/** A server that has just been started gets this long to appear, and the node twice as long to respond. */
const patienceMs = 750;
const pollMs = 150;

/**
 * Finds out whether a topic has a server, before a request is sent. A request that fails for lack of one therefore never runs. A
 * recent reply makes the check unnecessary.
 */
export class ServerCheck {
  readonly #context: Context;
  /** By topic, on the monotonic clock. */
  readonly #servedUntilMs = new Map<string, number>();
  readonly #queries = new Map<string, Promise<{ readonly hasTopic: boolean; readonly hasServer: boolean } | undefined>>();

  constructor(context: Context) {
    this.#context = context;
  }

  isKnown(topic: string): boolean {
    return this.#context.clock.monotonicMs() < (this.#servedUntilMs.get(topic) ?? 0);
  }

  noteServed(topic: string, forMs = serverGraceMs): void {
    this.#servedUntilMs.set(topic, this.#context.clock.monotonicMs() + forMs);
  }

  /**
   * Resolves when a request may be sent. With `waitsForServer`, it is enough that the topic exists, and this waits for that
   * instead of throwing. It never creates the topic.
   */
  async check(topic: string, waitsForServer: boolean, isWanted: () => boolean): Promise<void> {
    for (let waitedMs = 0; isWanted(); waitedMs += pollMs) {
      if (!this.#queries.has(topic))
        this.#queries.set(
          topic,
          this.#query(topic).finally(() => this.#queries.delete(topic)),
        );
      const found = await this.#queries.get(topic);
      if (found === undefined || found.hasServer || (waitsForServer && found.hasTopic)) return;
      if (waitedMs >= patienceMs && !waitsForServer) {
        const message = `request to '${topic}': ${found.hasTopic ? 'no server reads the topic' : 'the topic does not exist'}`;
        throw new NoServerError('no-server', message, true, 'check its name, start a server, or set waitForServer');
      }
      await sleep(this.#context.clock, pollMs);
    }
  }

  /** Resolves with undefined if the node cannot tell, for example during a failover. */
  async #query(topic: string) {
    const { connection } = this.#context;
    await connection.opened(timerMsMax);
    const found = await connection.request({ findServer: { topic } }, 'findServer', 2 * patienceMs).catch(() => undefined);
    if (found?.hasServer) this.noteServed(topic, patienceMs);
    return found;
  }
}
