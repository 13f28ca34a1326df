import { failed, type Result } from '@millrace/common/result';
import type { Failure } from '@millrace/protocol/errors';
import { kafkaErrors } from '@millrace/protocol/kafka/error-codes';
import type { ClusterView, PartitionRoute } from '../../../model/ports.js';
import { isAtFollower } from '../../partitions/follower-reads.js';
import type { Leaders } from '../../partitions/leaders.js';
import type { RoutedPartition, Routing } from '../../partitions/routing.js';
import { inRequest } from '../../requests/queue.js';
import { type Broker, Brokers, type Listener } from '../brokers.js';
import { codeOf } from './handler.js';

// Kafka clients are served only the partitions that this node leads. For any other, they are sent to the leader.

export const notLeader: Failure = { error: 'not-leader' };

/** Whether the partition exists and this node does not lead it. A leader whose shard is still opening it does not count yet. */
export function isLedElsewhere({ nodeId }: ClusterView, route: PartitionRoute | undefined): boolean {
  if (route === undefined) return false;
  return route.leader !== nodeId || (route.handle < 0 && route.offlineReason === undefined);
}

/** Whether this node serves the partition as its leader, and another replica exists that could have replaced it. */
export function mayHaveSuccessor(routed: RoutedPartition): boolean {
  return routed.route.replicas.length > 1 && !isAtFollower(routed);
}

/**
 * Brings this node's *view* of the cluster's metadata up to date, and calls back with a function that says whether this node is
 * known to have still led a partition. This must precede every response that makes a consumer reset its position, because a
 * leader may have been deposed without knowing it.
 */
export function confirmLeadership(leaders: Leaders, done: (isConfirmed: (routed: RoutedPartition) => boolean) => void): void {
  leaders.syncView(inRequest((isSynced) => done((routed) => isSynced && leaders.isCurrent(routed))));
}

export function routeIn(view: ClusterView, topic: string, partition: number): PartitionRoute | undefined {
  return view.topic(topic)?.partitions[partition];
}

/** Returns a function that says whether this node is the partition's leader, in the epoch that is current at this call. */
export function leadershipCheck(routing: Routing, topic: string, partition: number): () => boolean {
  const leaderEpoch = routeIn(routing.view, topic, partition)?.leaderEpoch;
  return () => {
    const route = routeIn(routing.view, topic, partition);
    return route?.leader === routing.view.nodeId && route.leaderEpoch === leaderEpoch;
  };
}

/**
 * Finds a partition that this node leads, or returns a Kafka error code. `leaderEpoch` is the one that the client knows, or
 * negative if it sent none. A client with an older epoch must refresh its metadata, and one with a newer epoch must retry.
 */
export function findLed(routing: Routing, topic: string, partition: number, leaderEpoch = -1): Result<RoutedPartition, number> {
  const { view } = routing;
  const route = routeIn(view, topic, partition);
  // As in Kafka, a follower checks the epoch too, but a node without a replica does not.
  if (route?.replicas.includes(view.nodeId) === true && leaderEpoch >= 0 && leaderEpoch !== route.leaderEpoch) {
    return failed((leaderEpoch < route.leaderEpoch ? kafkaErrors.FENCED_LEADER_EPOCH : kafkaErrors.UNKNOWN_LEADER_EPOCH).code);
  }
  if (isLedElsewhere(view, route)) return failed(codeOf(notLeader));
  const found = routing.find(topic, partition);
  return found.ok ? found : failed(codeOf(found.error));
}

/** Collects the leader hints of one Produce or Fetch response (KIP-951), which save the client a Metadata request. */
export class LeaderHints {
  readonly #view: ClusterView;
  readonly #listener: Listener;
  #brokers: Brokers | undefined;
  readonly #endpoints = new Set<Broker>();

  constructor(view: ClusterView, listener: Listener) {
    this.#view = view;
    this.#listener = listener;
  }

  /** The addresses of the leaders that `hintFor` has returned. */
  get nodeEndpoints(): readonly Broker[] {
    return [...this.#endpoints];
  }

  /** Returns `undefined` unless the error is about leadership and this node knows where the client should go. */
  hintFor(errorCode: number, route: PartitionRoute | undefined): { leaderId: number; leaderEpoch: number } | undefined {
    if (route === undefined) return undefined;
    // A shard learns that it was deposed before the view does, so the view may still name this node.
    const isRedirect = errorCode === kafkaErrors.NOT_LEADER_OR_FOLLOWER.code && route.leader !== this.#view.nodeId;
    if (!isRedirect && errorCode !== kafkaErrors.FENCED_LEADER_EPOCH.code) return undefined;
    this.#brokers ??= new Brokers(this.#view, this.#listener);
    const leader = this.#brokers.findLive(route.leader);
    if (leader === undefined) return undefined;
    this.#endpoints.add(leader);
    return { leaderId: route.leader, leaderEpoch: route.leaderEpoch };
  }
}
