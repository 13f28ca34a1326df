import { backoffMs } from '@millrace/common/async';
import type { Clock } from '@millrace/common/clock';
import type { Image } from '../../cluster/metadata/image.js';

/**
 * A node counts as isolated only after the others have had the time to elect new leaders, so the first disconnect need not wait.
 */
const backoff = { initialMs: 1000, maxMs: 10_000 };

/** Whether any partition can get a leader that this node does not learn of. If not, a disconnect would only harm its clients. */
export function hasReplicatedPartition({ topics }: Pick<Image, 'topics'>): boolean {
  return [...topics.values()].some(({ partitions }) => partitions.some(({ replicas }) => replicas.length > 1));
}

/**
 * Sends the Kafka clients of an isolated node to other nodes, by closing their connections.
 *
 * An isolated node does not learn of new leaders. It keeps naming the old ones in Metadata responses, and its fetches
 * stay empty without an error. A disconnect is the one signal that makes every Kafka client request metadata from another broker.
 * The node still accepts connections, because the whole cluster may be without a controller. A client may therefore come back,
 * so the disconnect is repeated, at intervals that grow to 10 s.
 */
export class ClientRedirector {
  readonly #clock: Pick<Clock, 'after'>;
  readonly #disconnect: () => void;
  #cancel: (() => void) | undefined;

  constructor(clock: Pick<Clock, 'after'>, disconnect: () => void) {
    this.#clock = clock;
    this.#disconnect = disconnect;
  }

  setIsolated(isIsolated: boolean): void {
    this.#cancel?.();
    if (isIsolated) this.#schedule(0);
  }

  #schedule(attempt: number): void {
    this.#cancel = this.#clock.after(backoffMs(backoff, attempt), () => {
      this.#disconnect();
      this.#schedule(attempt + 1);
    });
  }
}
