import { runToEnd } from '@millrace/common/stepwise';
import type { ErrorName } from '@millrace/protocol/errors';
import type { TopicId } from '@millrace/protocol/ids';
import { encodeResponse, readRequestHeader } from '@millrace/protocol/kafka/frames';
import { Reader } from '@millrace/protocol/kafka/reader';
import { produce } from '@millrace/protocol/kafka/schema/00-produce';
import type { ClusterWatch, TopicRoute } from '../../model/ports.js';
import type { Authorizer } from '../../model/security/authorizer.js';
import type { FastPathConnection, FastPathCounters, FastPathRejection } from '../../native/fast-path.js';
import type { FollowerReads } from '../partitions/follower-reads.js';
import type { ReplaceAllowance } from '../quotas/connection-quota.js';
import type { QuotaEnforcer } from '../quotas/quota-enforcer.js';
import { FastPathGrants } from '../sockets/fast-path-grants.js';
import { type FastPathSockets, resultsOf } from '../sockets/fast-path-results.js';
import { closeOnError, producedResponse, withLeaderHints } from './apis/00-produce.js';
import type { RequestContext } from './apis/handler.js';
import { hasSamePolicy, rackPolicyOf, topicPolicyOf } from './fast-path-policy.js';

export type { FastPathCounters };

export interface FastPathPorts extends FastPathSockets {
  readonly cluster: ClusterWatch;
  readonly followerReads: FollowerReads;
  readonly authorizer: Authorizer;
  readonly quotaEnforcer: QuotaEnforcer;
  /** Schedules a tick of the Kafka sockets. */
  readonly wake: () => void;
  readonly batchSizeMax: number;
  readonly countRejected: (error: ErrorName) => void;
  /** Called when forwarded batches may need TypeScript, on either of their nodes. */
  readonly onForwardingEvents?: () => void;
}

/** What the server knows about the connections whose requests were rejected. */
interface RejectedConnections {
  /** Returns `undefined` if the connection's accept event has not reached JavaScript yet. */
  contextOf(connection: number): Pick<RequestContext, 'listener' | 'sequenceGuard'> | undefined;
  close(connection: number, reason: string): void;
}

const noBytes = new Uint8Array(0);

/**
 * The TypeScript side of the Kafka fast path (decision 0024). Supplies the topic policies that
 * let native code handle eligible requests by itself, and builds the error responses for requests that it rejects.
 */
export class KafkaFastPath {
  readonly native: FastPathSockets['native'];
  /** Serves WebSocket connections too. */
  readonly grants: FastPathGrants;
  readonly #ports: FastPathPorts;

  constructor(ports: FastPathPorts) {
    this.#ports = ports;
    const { native, cluster, batchSizeMax } = ports;
    this.native = native;
    this.grants = new FastPathGrants(native, ports.authorizer, ports.wake);
    const { quotaEnforcer } = ports;
    native.binding.requireAllowances(quotaEnforcer.isActive);
    quotaEnforcer.onChange(() => native.binding.requireAllowances(quotaEnforcer.isActive));
    const policyOf = (topic: TopicRoute) => {
      const hasRacks = cluster.view.nodes.some(({ rack }) => rack !== undefined);
      return { ...topicPolicyOf(topic, batchSizeMax), ...(hasRacks && rackPolicyOf(topic, ports.followerReads)) };
    };
    /** The routes from which the installed policies were built. */
    const installed = new Map<TopicId, TopicRoute>();
    const update = (changed: readonly Pick<TopicRoute, 'topicId'>[]) => {
      const policies = changed.flatMap(({ topicId }) => {
        const [before, topic] = [installed.get(topicId), cluster.view.topicById(topicId)];
        if (topic === undefined) installed.delete(topicId);
        else installed.set(topicId, topic);
        if (before !== undefined && topic !== undefined && hasSamePolicy(before, topic, batchSizeMax)) return [];
        native.binding.removePolicy(topicId);
        return topic === undefined ? [] : policyOf(topic);
      });
      native.setPolicies(policies);
      this.updateServedRack();
    };
    update([...cluster.view.topics()]);
    cluster.onChange(update);
  }

  updateServedRack(): void {
    this.native.binding.setServedRack(this.#ports.followerReads.servedRack);
  }

  /** Serves WebSocket connections too. */
  allowanceOf(connection: FastPathConnection): ReplaceAllowance {
    return (access, size) => this.native.replaceAllowance(connection, access, size);
  }

  /**
   * Sends error responses for the requests that the fast path rejected. With acks=0 there is no response, so the connection
   * is closed instead.
   */
  respondToRejections(connections: RejectedConnections): void {
    const { native } = this.#ports;
    for (let rejection = native.takeRejection(); rejection !== undefined; rejection = native.takeRejection()) {
      this.#respond(rejection, connections);
    }
    this.#ports.onForwardingEvents?.();
  }

  #respond(rejection: FastPathRejection, { contextOf, close }: RejectedConnections): void {
    const { native, cluster, failureOf, countRejected } = this.#ports;
    const { connection, outline, outcomes } = rejection;
    const reader = new Reader(outline);
    const { version, correlationId, clientId } = readRequestHeader(reader);
    const request = produce.request.decode(version, reader);
    const results = resultsOf(outcomes, failureOf, countRejected);
    const { listener, sequenceGuard } = contextOf(connection) ?? {};
    const plain = runToEnd(producedResponse(request, results, sequenceGuard));
    const response = listener === undefined ? plain : runToEnd(withLeaderHints(plain, version, cluster.view, listener));
    if (request.acks === 0) {
      closeOnError({ clientId, close: (reason) => close(connection, reason) }, response, () =>
        native.respondToRejected(rejection, noBytes),
      );
    } else native.respondToRejected(rejection, encodeResponse(produce, version, correlationId, response).bytes);
  }
}
