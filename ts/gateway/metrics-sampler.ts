import type { FastPathCounters } from './kafka/fast-path.js';
import type { KafkaServer, NetCounters } from './kafka/server.js';
import type { GatewayMetrics } from './metrics.js';
import type { Fetch } from './operations/fetch.js';
import type { ShardCalls } from './shard-calls.js';
import type { SendBudget } from './subscriptions/backpressure.js';
import type { Subscriptions } from './subscriptions/subscriptions.js';
import type { WebSocketListener } from './websocket/listener.js';

/** The gateway components that metrics are read from. */
export interface MetricsSources {
  readonly counts: GatewayMetrics;
  readonly shards: readonly ShardCalls[];
  readonly kafkaServer: KafkaServer | undefined;
  /** True if the Kafka sockets use epoll instead of io_uring. */
  readonly isFallback: boolean;
  readonly listener: WebSocketListener;
  readonly sendBudget: SendBudget;
  readonly subscriptions: Subscriptions;
  readonly fetch: Fetch;
  readonly connectionsCount: () => number;
}

/** Collects metrics that are read from component state on demand, instead of being counted as events occur. */
export class MetricsSampler {
  readonly #sources: MetricsSources;
  #stalledSeen = 0;

  constructor(sources: MetricsSources) {
    this.#sources = sources;
  }

  sample(): void {
    const { counts, kafkaServer, listener } = this.#sources;
    const fastPath = kafkaServer?.fastPath?.counters();
    if (fastPath !== undefined) counts.fastPath(fastPath);
    const sockets = kafkaServer?.counters;
    if (sockets !== undefined) counts.kafkaSockets(sockets, this.#sources.isFallback);
    this.#sampleCopies(fastPath, sockets);
    // Read the getter only once, because it scans all connections.
    const { counters } = listener;
    if (counters !== undefined) counts.sockets(counters);
    // uWebSockets.js has no counters, but it copies exactly what it sends.
    counts.sent(counters?.sentSize ?? listener.copied.library);
    counts.fullSockets([sockets, counters]);
    this.#sampleStalled();
    this.#sampleGauges(fastPath);
  }

  #sum(select: (calls: ShardCalls) => number): number {
    return this.#sources.shards.reduce((total, calls) => total + select(calls), 0);
  }

  #sampleCopies(fastPath: FastPathCounters | undefined, sockets: NetCounters | undefined): void {
    const { counts, kafkaServer, listener } = this.#sources;
    counts.copied({
      'kafka-receive': sockets?.movedSize ?? 0,
      waiting: this.#sum(({ copied }) => copied.waiting),
      shard: this.#sum(({ copied }) => copied.sent) + (fastPath?.copiedSize ?? 0),
      ...listener.copied,
      'kafka-send': kafkaServer?.copiedSize ?? 0,
    });
  }

  #sampleStalled(): void {
    const { counts, sendBudget } = this.#sources;
    counts.stalled(sendBudget.terminatedCount - this.#stalledSeen);
    this.#stalledSeen = sendBudget.terminatedCount;
  }

  #sampleGauges(fastPath: FastPathCounters | undefined): void {
    const { counts, kafkaServer, sendBudget, subscriptions, fetch, connectionsCount } = this.#sources;
    counts.set('connections', connectionsCount());
    counts.set('subscriptions', subscriptions.count);
    counts.set('unsent', sendBudget.used);
    counts.set('stalled', sendBudget.stalledCount);
    counts.set('kafkaBurden', kafkaServer?.requestMemorySize ?? 0);
    counts.set('kafkaPostponed', kafkaServer?.postponedCount ?? 0);
    counts.set('kafkaFetchSessions', kafkaServer?.sessions.count ?? 0);
    counts.set('kafkaFetchSessionsSize', kafkaServer?.sessions.size ?? 0);
    counts.set('waitingFetches', fetch.waiting.size + (fastPath?.waiting ?? 0));
    counts.set(
      'waitingCalls',
      this.#sum(({ waiting }) => waiting.count),
    );
    counts.set(
      'waitingSize',
      this.#sum(({ waiting }) => waiting.size),
    );
  }
}
