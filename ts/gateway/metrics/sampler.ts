import type { FastPathCounters } from '../kafka/fast-path.js';
import type { KafkaServer, NetCounters } from '../kafka/server.js';
import type { Fetch } from '../operations/fetch.js';
import type { ShardCalls } from '../partitions/shard-calls.js';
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
    const { metrics, kafkaServer, webSocketServer, subscriptions } = this.#sources;
    const fastPath = kafkaServer.fastPath.native.binding.counters();
    metrics.fastPath(fastPath);
    // Read each getter only once, because it scans all connections.
    const kafka = kafkaServer.counters;
    const web = webSocketServer.counters;
    metrics.copied({
      'kafka-receive': kafka?.movedSize ?? 0,
      waiting: this.#sum(({ copied }) => copied.waiting),
      shard: this.#sum(({ copied }) => copied.sent) + fastPath.copiedSize,
      frame: webSocketServer.copiedSize,
      library: web?.bufferedSize ?? 0,
      'kafka-send': kafkaServer.copiedSize,
    });
    this.#sampleSockets(kafka, web);
    const { terminatedCount } = subscriptions.sendBudget;
    metrics.stalled(terminatedCount - this.#stalledSeen);
    this.#stalledSeen = terminatedCount;
    this.#sampleCursors();
    this.#sampleGauges(fastPath);
  }

  /** A closed server has no counters. A total can drop, because closed sockets no longer report their counts. */
  #sampleSockets(kafka: NetCounters | undefined, web: NetCounters | undefined): void {
    const { each } = this.#sources.metrics;
    if (kafka !== undefined) {
      each.kafkaNativeCalls.raiseTo(kafka.nativeCalls);
      each.kafkaReceived.raiseTo(kafka.receivedSize);
      each.kafkaSent.raiseTo(kafka.sentSize);
      each.kafkaZeroCopy.raiseTo(kafka.fileSize);
      each.kafkaFallback.set(this.#sources.isFallback ? 1 : 0);
    }
    if (web !== undefined) {
      each.nativeCalls.raiseTo(web.nativeCalls);
      each.zeroCopy.raiseTo(web.fileSize);
      each.sent.raiseTo(web.sentSize);
    }
    const unreadCount = (kafka?.unreadSockets ?? 0) + (web?.unreadSockets ?? 0);
    each.unreadSockets.set(unreadCount);
    each.congestedSockets.set((kafka?.fullSockets ?? 0) + (web?.fullSockets ?? 0) - unreadCount);
  }

  #sum(select: (calls: ShardCalls) => number): number {
    return this.#sources.shards.reduce((total, calls) => total + select(calls), 0);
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

  #sampleGauges(fastPath: FastPathCounters): void {
    const { metrics, kafkaServer, subscriptions, fetch, connectionsCount } = this.#sources;
    metrics.each.connections.set(connectionsCount());
    metrics.each.subscriptions.set(subscriptions.count + this.#sources.tables.count);
    metrics.each.followerFeeds.set(subscriptions.feedPorts.followerFeeds.size);
    metrics.each.unsent.set(subscriptions.sendBudget.used);
    metrics.each.stalled.set(subscriptions.sendBudget.stalledCount);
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
