import { type Client, connect } from '@millrace/client';
import type { ConsoleAddress } from '@millrace/client/admin';
import { sleep } from '@millrace/common/async';
import { systemClock } from '@millrace/common/clock';
import { signal } from '@preact/signals';
import { setGatewayOrigins, storedToken } from './http.js';
import { codeOf, messageOf } from './loaded.js';

export type ConnectionState = 'connecting' | 'connected' | 'reconnecting';

const pollIntervalMs = 200;
const attemptTimeoutMs = 3_000;
const foreverMs = 2 ** 31 - 1;

/**
 * The connection to the node that served this page. After an interruption, the client and its consumers reconnect
 * automatically, if necessary to another node. HTTP requests follow it there. The client is replaced only if it closes
 * permanently, as when a different cluster appears at the same address. All views then start over.
 */
export class GatewayConnection {
  readonly client = signal<Client | undefined>(undefined);
  readonly state = signal<ConnectionState>('connecting');
  /** The error message of the last failed attempt. */
  readonly lastError = signal('');
  /** The id of the node. It is kept while the connection is down. */
  readonly nodeId = signal<number | undefined>(undefined);
  /** The node that the console has moved to. Undefined while it uses the node that served this page. */
  readonly fallback = signal<ConsoleAddress | undefined>(undefined);

  /** Stays connected. Resolves only when the node rejects the tab's credentials. */
  async runUntilRejected([, ...fallbacks]: readonly ConsoleAddress[]): Promise<void> {
    const origins = [location.origin, ...fallbacks.map(({ origin }) => origin)];
    const token = storedToken();
    for (;;) {
      try {
        const client = await connect(origins, {
          clientId: 'console',
          shuffleAddresses: false,
          auth: token === undefined ? undefined : { token },
          // Decompression blocks the page, so a larger batch is shown as a notice instead.
          maxDecompressedBytes: 16 << 20,
          connectTimeoutMs: attemptTimeoutMs,
          reconnect: { initialMs: 100, maxMs: 1_000 },
        });
        this.client.value = client;
        await this.#watch(client, (nodeId) => {
          this.fallback.value = fallbacks.find((each) => each.nodeId === nodeId);
          setGatewayOrigins(this.fallback.value?.origin ?? location.origin, origins);
        });
      } catch (error) {
        if (codeOf(error) === 'authentication-failed') return;
        this.lastError.value = messageOf(error);
        this.state.value = this.client.value === undefined ? 'connecting' : 'reconnecting';
        await sleep(systemClock, pollIntervalMs * 5);
      }
    }
  }

  /** Tracks the client's connection state. Throws when the client closes permanently. */
  async #watch(client: Client, onNode: (nodeId: number | undefined) => void): Promise<never> {
    for (;;) {
      if (client.isConnected) {
        onNode(client.nodeId);
        this.state.value = 'connected';
        this.lastError.value = '';
        this.nodeId.value = client.nodeId;
        await sleep(systemClock, pollIntervalMs);
      } else {
        this.state.value = 'reconnecting';
        await client.waitUntilConnected(foreverMs);
      }
    }
  }
}
