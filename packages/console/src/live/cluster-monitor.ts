import type { ClusterStatus } from '@millrace/protocol/admin/cluster-status';
import { computed, type ReadonlySignal, signal } from '@preact/signals';
import { jsonOf, poll } from './http.js';
import { isDenial, type Loaded, loadFailure, loading, ready } from './loaded.js';
import { startPolling } from './polling.js';

const pollIntervalMs = 1_000;

/** Polls the cluster's status, as the node that served this page knows it. */
export class ClusterMonitor {
  readonly #status = signal<Loaded<ClusterStatus>>(loading);
  /** The number of registered nodes, or 1 until it is known. */
  readonly nodesCount = computed(() => (this.#status.value.is === 'ready' ? this.#status.value.value.nodes.length : 1));

  get status(): ReadonlySignal<Loaded<ClusterStatus>> {
    return this.#status;
  }

  start(): () => void {
    return startPolling(pollIntervalMs, () => this.#poll());
  }

  async #poll(): Promise<void> {
    try {
      this.#status.value = ready(await jsonOf<ClusterStatus>(await poll('/api/v1/cluster')));
    } catch (error) {
      // The last known status lists the other nodes, which the user needs most when this one is down.
      if (this.#status.value.is !== 'ready' || isDenial(error)) this.#status.value = loadFailure(error);
    }
  }
}
