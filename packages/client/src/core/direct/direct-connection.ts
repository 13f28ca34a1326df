import type { ClientMessage, Push, SubscribeResponse, SubscriptionEvent } from '@millrace/protocol/proto/generated/messages';
import type { Draft } from '@millrace/protocol/proto/messages';
import { type Body, Connection, type ConnectionSettings, type Reply } from '../connection/connection.js';
import type { ConnectionRuntime } from '../connection/dialer.js';
import { LeaderConnections } from './leader-connections.js';
import { Leaders } from './leaders.js';
import type { Channel } from './split-subscription.js';
import { SubscriptionRouter } from './subscription-router.js';

/**
 * A connection that moves records to and from their partitions' leaders on further connections, which saves the hop between
 * nodes. Those connections are only an optimization. A partition uses this connection until its leader's is open, and again as
 * soon as that is lost. All other requests, and the state that listeners see, belong to this connection alone.
 */
export class DirectConnection extends Connection {
  readonly #leaders: Leaders;
  readonly #connections: LeaderConnections;
  readonly #router: SubscriptionRouter;
  /** This connection without the routing of subscriptions. */
  readonly #own: Channel = { request: (...args) => super.request(...args), post: (body) => super.post(body) };

  constructor(settings: ConnectionSettings, runtime: ConnectionRuntime) {
    super(settings, runtime);
    const { clock } = runtime;
    this.#leaders = new Leaders({
      clock,
      fetchMetadata: (topics) => this.request({ metadata: { topics } }, 'metadata'),
      onLoaded: () => this.#router.handleRoutesChanged(),
    });
    this.#connections = new LeaderConnections(settings, runtime, {
      onCreated: (connection) =>
        connection.listen({
          onPush: (push) => this.#router.handlePush(connection, push),
          onEvent: (event) => this.#router.handleEvent(connection, event),
        }),
      onOpen: () => this.#router.handleRoutesChanged(),
      onLost: (connection) => {
        this.#leaders.invalidate();
        this.#router.handleConnectionLost(connection);
      },
    });
    this.#router = new SubscriptionRouter({
      clock,
      own: this.#own,
      channelFor: (topic, partition) => this.#leaderConnection(topic, partition) ?? this.#own,
      noteLeaderEpoch: (...args) => this.noteLeaderEpoch(...args),
      isConnecting: () => this.#connections.isConnecting,
      onPush: (push) => super.handlePush(push),
      onEvent: (event) => super.handleSubscriptionEvent(event),
      onReroute: (id) => {
        for (const listener of this.listeners) listener.onReroute?.(id);
      },
    });
    this.listen({ onLost: () => this.#router.handleConnectionLost(this.#own) });
  }

  override connectionFor(topic: string, partition: number): Connection {
    return this.#leaderConnection(topic, partition) ?? this;
  }

  override noteLeaderEpoch(topic: string, partition: number, leaderEpoch: number): void {
    this.#leaders.noteLeaderEpoch(topic, partition, leaderEpoch);
  }

  override request<Name extends Body>(
    body: Draft<ClientMessage>,
    responseType: Name,
    timeoutMs?: number,
    onReply?: (reply: Reply<Name>) => void,
  ): Promise<Reply<Name>> {
    let routed: Promise<unknown> | undefined;
    if ('subscribe' in body && body.subscribe)
      routed = this.#router.subscribe(body.subscribe, timeoutMs, onReply as ((reply: SubscribeResponse) => void) | undefined);
    else if ('unsubscribe' in body) routed = this.#router.unsubscribe(body.unsubscribe?.subscriptionId)?.then(() => ({}));
    return (routed as Promise<Reply<Name>> | undefined) ?? super.request(body, responseType, timeoutMs, onReply);
  }

  override post(body: Draft<ClientMessage>): boolean {
    if (!('credit' in body && body.credit) || this.welcome === undefined) return super.post(body);
    return this.#router.addCredit(body.credit) || super.post(body);
  }

  override close(error?: Error): void {
    super.close(error);
    this.#connections.close();
  }

  protected override handlePush(push: Push): void {
    this.#router.handlePush(this.#own, push);
  }

  protected override handleSubscriptionEvent(event: SubscriptionEvent): void {
    this.#router.handleEvent(this.#own, event);
  }

  /** The open connection to the partition's leader. If there is none, starts one for later calls. */
  #leaderConnection(topic: string, partition: number): Connection | undefined {
    const leaderId = this.#leaders.leaderOf(topic, partition);
    const open = this.#connections.get(leaderId);
    if (open !== undefined) return open;
    const { welcome } = this;
    const address = this.#leaders.gatewayOf(leaderId);
    if (welcome !== undefined && welcome.nodeId !== leaderId && address !== undefined)
      this.#connections.connect(leaderId, address, welcome.clusterId);
    return undefined;
  }
}
