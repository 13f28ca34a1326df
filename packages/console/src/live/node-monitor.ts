import type { NodeReport } from '@millrace/client/admin';
import { parseExposition, total } from '@millrace/common/metrics/parse';
import { signal } from '@preact/signals';
import { getPage, poll, pollMetrics } from './http.js';
import { type Loaded, loadFailure, loading, ready } from './loaded.js';
import { startPolling } from './polling.js';

export interface Readiness {
  readonly isReady: boolean;
  /** Why the node is not ready, as sentences. */
  readonly reasons: readonly string[];
}

/** Open connections and subscriptions, summed over all gateway threads. */
export interface ClientCounts {
  readonly kafka: number;
  readonly webSocket: number;
  readonly subscriptions: number;
}

const pollIntervalMs = 1_000;

/** Polls the node's health every second. */
export class NodeMonitor {
  readonly facts = signal<Loaded<NodeReport>>(loading);
  readonly readiness = signal<Loaded<Readiness>>(loading);
  readonly clients = signal<ClientCounts | undefined>(undefined);

  start(): () => void {
    return startPolling(pollIntervalMs, async () => {
      const info = poll('describeNode').then(ready, loadFailure);
      await Promise.all([this.#pollReadiness(), info.then((facts) => (this.facts.value = facts))]);
    });
  }

  /** Keeps `clients` up to date. The metrics are large, so only the page that shows these counts polls them. */
  startCountingClients(): () => void {
    return startPolling(pollIntervalMs, async () => {
      this.clients.value = await pollMetrics().then(clientCounts, () => undefined);
    });
  }

  async #pollReadiness(): Promise<void> {
    try {
      const response = await getPage('/readyz');
      const lines = (await response.text()).split('\n').filter((line) => line !== '');
      this.readiness.value = ready({ isReady: response.ok, reasons: response.ok ? [] : lines });
    } catch (error) {
      this.readiness.value = loadFailure(error);
    }
  }
}

function clientCounts(page: string): ClientCounts {
  const metrics = parseExposition(page);
  const sum = (name: string) => total(metrics, `millrace_gateway_${name}`) ?? 0;
  return { kafka: sum('kafka_connections'), webSocket: sum('websocket_connections'), subscriptions: sum('subscriptions') };
}
