import type { FastPathCounters } from '../kafka/fast-path.js';
import type { KafkaServer, NetCounters } from '../kafka/server.js';
import type { Fetch } from '../operations/fetch.js';
import { isAtFollower } from '../partitions/follower-reads.js';
import type { ShardCalls } from '../partitions/shard-calls.js';
import type { SendBudget } from '../subscriptions/backpressure.js';
import type { Subscriptions } from '../subscriptions/subscriptions.js';
import type { Tables } from '../tables/tables.js';
import type { NativeWebSocketServer } from '../websocket/native/server.js';
import type { GatewayMetrics } from './metrics.js';

/** The gateway components that metrics are read from. */
export interface MetricsSources {
  readonly metrics: GatewayMetrics;
  readonly shards: readonly ShardCalls[];
  readonly kafkaServer: KafkaServer;
  /** True if the Kafka sockets use epoll instead of io_uring. */
  readonly isFallback: boolean;
  readonly webSocketServer: NativeWebSocketServer;
  readonly sendBudget: SendBudget;
  readonly subscriptions: Subscriptions;
  readonly tables: Tables;
  readonly fetch: Fetch;
  readonly sharePartitions: { readonly count: number };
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
    const { metrics, kafkaServer, webSocketServer } = this.#sources;
    const fastPath = kafkaServer.fastPath.counters();
    metrics.fastPath(fastPath);
    const sockets = kafkaServer.counters;
    if (sockets !== undefined) metrics.kafkaSockets(sockets, this.#sources.isFallback);
    // Read the getter only once, because it scans all connections.
    const { counters } = webSocketServer;
    this.#sampleCopies(fastPath, sockets, counters);
    if (counters !== undefined) metrics.sockets(counters);
    metrics.fullSockets([sockets, counters]);
    this.#sampleStalled();
    this.#sampleCursors();
    this.#sampleGauges(fastPath);
  }

  #sum(select: (calls: ShardCalls) => number): number {
    return this.#sources.shards.reduce((total, calls) => total + select(calls), 0);
  }

  #sampleCopies(fastPath: FastPathCounters, sockets: NetCounters | undefined, webSockets: NetCounters | undefined): void {
    const { metrics, kafkaServer, webSocketServer } = this.#sources;
    metrics.copied({
      'kafka-receive': sockets?.movedSize ?? 0,
      waiting: this.#sum(({ copied }) => copied.waiting),
      shard: this.#sum(({ copied }) => copied.sent) + fastPath.copiedSize,
      frame: webSocketServer.copiedSize,
      library: webSockets?.bufferedSize ?? 0,
      'kafka-send': kafkaServer.copiedSize,
    });
  }

  #sampleCursors(): void {
    const { metrics, subscriptions, tables } = this.#sources;
    const counters = subscriptions.cursors.native.takeCounters();
    metrics.each.pushed.add(counters.publishedSize);
    metrics.each.publishes.add(counters.publishes);
    metrics.each.deliveries.add(counters.deliveries);
    metrics.each.caughtUp.add(counters.caughtUpSize);
    metrics.each.filterScanned.add(counters.scannedSize);
    metrics.each.latestValuesEvicted.add(counters.evictedSize);
    const { size, completeCount, incompleteCount } = tables.usage;
    metrics.each.latestValues.set(size);
    metrics.each.completeViews.set(completeCount);
    metrics.each.incompleteViews.set(incompleteCount);
  }

  #sampleStalled(): void {
    const { metrics, sendBudget } = this.#sources;
    metrics.stalled(sendBudget.terminatedCount - this.#stalledSeen);
    this.#stalledSeen = sendBudget.terminatedCount;
  }

  #sampleGauges(fastPath: FastPathCounters): void {
    const { metrics, kafkaServer, sendBudget, subscriptions, fetch, connectionsCount } = this.#sources;
    metrics.each.connections.set(connectionsCount());
    metrics.each.subscriptions.set(subscriptions.count + this.#sources.tables.count);
    metrics.each.followerFeeds.set([...subscriptions.feeds].filter(({ routed }) => isAtFollower(routed)).length);
    metrics.each.unsent.set(sendBudget.used);
    metrics.each.stalled.set(sendBudget.stalledCount);
    metrics.each.kafkaRequestMemory.set(kafkaServer.requestMemorySize);
    metrics.each.kafkaMemoryBlocked.set(kafkaServer.postponedCount);
    metrics.each.kafkaFetchSessions.set(fastPath.sessions);
    metrics.each.kafkaFetchSessionsSize.set(fastPath.sessionsSize);
    metrics.each.sharePartitions.set(this.#sources.sharePartitions.count);
    metrics.each.delayedFetches.set(fetch.waiting.size + fastPath.waiting);
    metrics.each.queuedAppends.set(this.#sum(({ waiting }) => waiting.count));
    metrics.each.waitingSize.set(this.#sum(({ waiting }) => waiting.size));
  }
}
