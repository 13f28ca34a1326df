import { type Client, connect } from '@millrace/client';
import { sleep } from '@millrace/common/async';
import { systemClock } from '@millrace/common/clock';
import { type ReadonlySignal, signal } from '@preact/signals';
import { storedToken } from './http.js';
import { codeOf, messageOf } from './loaded.js';

export type ConnectionState = 'connecting' | 'connected' | 'reconnecting';

const pollIntervalMs = 200;
const attemptTimeoutMs = 3_000;
const foreverMs = 2 ** 31 - 1;

/**
 * The connection to the node that served this page. After an interruption, the client and its consumers reconnect
 * automatically. The client is replaced only if it closes permanently, as when a different cluster appears at the same
 * address. All views then start over.
 */
export class GatewayConnection {
  readonly #client = signal<Client | undefined>(undefined);
  readonly #state = signal<ConnectionState>('connecting');
  readonly #lastError = signal('');
  readonly #nodeId = signal<number | undefined>(undefined);

  get client(): ReadonlySignal<Client | undefined> {
    return this.#client;
  }

  get state(): ReadonlySignal<ConnectionState> {
    return this.#state;
  }

  /** The id of the node. It is kept while the connection is down. */
  get nodeId(): ReadonlySignal<number | undefined> {
    return this.#nodeId;
  }

  /** The error message of the last failed attempt. */
  get lastError(): ReadonlySignal<string> {
    return this.#lastError;
  }

  /** Stays connected. Resolves only when the node rejects the tab's credentials. */
  async runUntilRejected(): Promise<void> {
    const token = storedToken();
    for (;;) {
      try {
        const client = await connect(undefined, {
          clientId: 'console',
          auth: token === undefined ? undefined : { token },
          // Decompression blocks the page, so a larger batch is shown as a notice instead.
          maxDecompressedBytes: 16 << 20,
          connectTimeoutMs: attemptTimeoutMs,
          reconnect: { initialMs: 100, maxMs: 1_000 },
        });
        this.#client.value = client;
        await this.#watch(client);
      } catch (error) {
        if (codeOf(error) === 'authentication-failed') return;
        this.#lastError.value = messageOf(error);
        this.#state.value = this.#client.value === undefined ? 'connecting' : 'reconnecting';
        await sleep(systemClock, pollIntervalMs * 5);
      }
    }
  }

  /** Tracks the client's connection state. Throws when the client closes permanently. */
  async #watch(client: Client): Promise<never> {
    for (;;) {
      if (client.isConnected) {
        this.#state.value = 'connected';
        this.#lastError.value = '';
        this.#nodeId.value = client.nodeId;
        await sleep(systemClock, pollIntervalMs);
      } else {
        this.#state.value = 'reconnecting';
        await client.waitUntilConnected(foreverMs);
      }
    }
  }
}
