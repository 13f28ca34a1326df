import { failed, ok, type Result } from '@millrace/common/result';
import { kafkaErrors } from '@millrace/protocol/kafka/error-codes';
import type { RoutedPartition } from '../../partitions/routing.js';
import { Brokers } from '../brokers.js';
import type { RequestContext } from './handler.js';
import { findLed, routeIn } from './leadership.js';

/** Where one partition of a fetch is read. */
export interface ReadPlan {
  /** Absent if this node cannot serve the partition. */
  readonly routed?: RoutedPartition;
  /** The node that the client should fetch from instead. A leader names it only if the fetch offset turns out to be valid. */
  readonly preferredReplica?: number | undefined;
}

/**
 * Chooses the replica for each partition of one Fetch request (KIP-392). A leader sends the consumer to an in-sync follower in
 * its rack, and a follower sends it back whenever it cannot serve the fetch.
 *
 * A follower does so by naming the leader as the preferred replica, never with an error. Older librdkafka stays with a follower
 * for five minutes after NOT_LEADER_OR_FOLLOWER, and OFFSET_OUT_OF_RANGE could make a consumer reset a valid position.
 */
export class ReadReplicas {
  /** Whether the response sends the client back to a leader. */
  hasSentBack = false;
  readonly #context: Pick<RequestContext, 'operations' | 'listener'>;
  readonly #rack: string;
  readonly #isOwnRack: boolean;
  #brokers: Brokers | undefined;

  constructor(context: Pick<RequestContext, 'operations' | 'listener'>, rack: string) {
    this.#context = context;
    this.#rack = rack;
    this.#isOwnRack = context.operations.followerReads.isOwnRack(rack);
  }

  /** Fails with a Kafka error code. `leaderEpoch` is the one that the client knows. */
  plan(name: string, partition: number, leaderEpoch: number): Result<ReadPlan, number> {
    const { routing, followerReads } = this.#context.operations;
    const led = findLed(routing, name, partition, leaderEpoch);
    if (led.ok) {
      const preferredReplica = followerReads.preferredReplica(led.value.route, this.#rack, this.#isReachable);
      return ok({ routed: led.value, preferredReplica });
    }
    const topic = routing.topic(name);
    if (topic === undefined || !this.#isOwnRack || led.error !== kafkaErrors.NOT_LEADER_OR_FOLLOWER.code) return led;
    const routed = followerReads.findLocal(topic, partition);
    if (routed !== undefined) return ok({ routed });
    const preferredReplica = this.leaderOf(name, partition);
    return preferredReplica === undefined ? failed(led.error) : ok({ preferredReplica });
  }

  /** The partition's leader, if that is another node and the client can reach it. */
  leaderOf(name: string, partition: number): number | undefined {
    const { view } = this.#context.operations.routing;
    const leader = routeIn(view, name, partition)?.leader;
    return leader !== undefined && leader !== view.nodeId && this.#isReachable(leader) ? leader : undefined;
  }

  readonly #isReachable = (nodeId: number): boolean => {
    this.#brokers ??= new Brokers(this.#context.operations.routing.view, this.#context.listener);
    return this.#brokers.findLive(nodeId) !== undefined;
  };
}
