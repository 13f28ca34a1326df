import type { Clock } from '@millrace/common/clock';
import { noNode } from '../../model/cluster.js';
import type { ClusterView, ClusterWatch, PartitionRoute } from '../../model/ports.js';
import { inRequest } from '../requests/queue.js';

/** The longest that a response is held. */
export const failoverWaitMsMax = 300;
/**
 * Responses are held only for this long after the nodes or the controller changed. An outage that lasts longer is not a
 * failover, and holding a response also delays all later ones on its connection.
 */
export const failoverWindowMs = 3000;
export const failoverWaitsMax = 1000;

interface Wait {
  readonly routesIn: (view: ClusterView) => Iterable<PartitionRoute>;
  readonly respond: () => void;
  readonly cancelTimer: () => void;
}

/**
 * Briefly holds the responses that tell clients where to connect, while a failover is in progress. A client that is given a
 * dead leader backs off for 100 ms, then 200, then 400 (KIP-580), which is longer than the election takes.
 *
 * Owned by the Kafka server of one gateway thread.
 */
export class FailoverWaits {
  readonly #cluster: ClusterWatch;
  readonly #clock: Clock;
  readonly #waits = new Set<Wait>();
  #membership: string;
  #changedMs = Number.NEGATIVE_INFINITY;

  constructor(cluster: ClusterWatch, clock: Clock) {
    this.#cluster = cluster;
    this.#clock = clock;
    this.#membership = membershipOf(cluster.view);
    cluster.onChange(() => this.#onViewChanged());
  }

  /**
   * Calls `respond` once the partitions have leaders and the controller is known, or the wait is over. Usually that is at once.
   */
  whenSettled(routesIn: Wait['routesIn'], respond: () => void): void {
    const isRecent = this.#clock.monotonicMs() - this.#changedMs < failoverWindowMs;
    if (!isRecent || this.#waits.size >= failoverWaitsMax || isSettled(this.#cluster.view, routesIn)) {
      respond();
      return;
    }
    const wait: Wait = {
      routesIn,
      respond: inRequest(respond),
      cancelTimer: this.#clock.after(failoverWaitMsMax, () => this.#end(wait)),
    };
    this.#waits.add(wait);
  }

  #onViewChanged(): void {
    const { view } = this.#cluster;
    const membership = membershipOf(view);
    if (membership !== this.#membership) this.#changedMs = this.#clock.monotonicMs();
    this.#membership = membership;
    for (const wait of [...this.#waits]) if (isSettled(view, wait.routesIn)) this.#end(wait);
  }

  #end(wait: Wait): void {
    this.#waits.delete(wait);
    wait.cancelTimer();
    wait.respond();
  }
}

/** A value that changes whenever a failover may have begun. */
function membershipOf(view: ClusterView): string {
  return `${view.controllerId} ${[...deadNodesIn(view)]}`;
}

function deadNodesIn({ nodes, deadNodes }: ClusterView): ReadonlySet<number> {
  return new Set([...deadNodes, ...nodes.filter(({ state }) => state === 'fenced').map(({ nodeId }) => nodeId)]);
}

function isSettled(view: ClusterView, routesIn: Wait['routesIn']): boolean {
  if (view.controllerId === noNode) return false;
  const dead = deadNodesIn(view);
  for (const { leader } of routesIn(view)) if (leader === noNode || dead.has(leader)) return false;
  return true;
}
