import type { Clock } from '@millrace/common/clock';
import type { MetadataResponse, PartitionDescription } from '@millrace/protocol/proto/generated/messages';

export interface LeadersPorts {
  readonly clock: Clock;
  fetchMetadata(topics: readonly string[]): Promise<MetadataResponse>;
  onLoaded(): void;
}

interface TopicLeaders {
  /** Indexed by partition. */
  partitions: readonly Pick<PartitionDescription, 'leaderId' | 'leaderEpoch'>[];
  requestedAt: number;
  isStale: boolean;
}

const refreshAfterMs = { stale: 1_000, fresh: 60_000 };
const topicsMax = 10_000;
const topicsPerRequestMax = 100;

/**
 * Caches partition leaders and their addresses. Lookups start the refreshes, so an idle client sends no requests. An outdated
 * entry costs only a hop, because every node forwards to the current leader.
 */
export class Leaders {
  readonly #ports: LeadersPorts;
  readonly #topics = new Map<string, TopicLeaders>();
  #gateways = new Map<number, string>();
  /** Topics for the next metadata request. */
  readonly #wanted = new Set<string>();
  #isLoading = false;

  constructor(ports: LeadersPorts) {
    this.#ports = ports;
  }

  /** The id of the partition's leader, or 0 if it has none or the metadata has not been loaded yet. */
  leaderOf(topic: string, partition: number): number {
    const known = this.#topics.get(topic) ?? this.#add(topic);
    const now = this.#ports.clock.monotonicMs();
    if (now - known.requestedAt >= (known.isStale ? refreshAfterMs.stale : refreshAfterMs.fresh)) {
      known.requestedAt = now;
      known.isStale = true;
      this.#wanted.add(topic);
      void this.#load();
    }
    return known.partitions[partition]?.leaderId ?? 0;
  }

  /** The advertised address of a running node's gateway. A node has none for this client if only one of them uses TLS. */
  gatewayOf(nodeId: number): string | undefined {
    return this.#gateways.get(nodeId) || undefined;
  }

  noteLeaderEpoch(topic: string, partition: number, leaderEpoch: number): void {
    const known = this.#topics.get(topic);
    if (known !== undefined && leaderEpoch > (known.partitions[partition]?.leaderEpoch ?? -1)) known.isStale = true;
  }

  invalidate(): void {
    for (const known of this.#topics.values()) known.isStale = true;
  }

  #add(topic: string): TopicLeaders {
    const [oldest] = this.#topics.keys();
    if (oldest !== undefined && this.#topics.size >= topicsMax) {
      this.#topics.delete(oldest);
      this.#wanted.delete(oldest);
    }
    const added = { partitions: [], requestedAt: Number.NEGATIVE_INFINITY, isStale: true };
    this.#topics.set(topic, added);
    return added;
  }

  /** Sends one request at a time. After a failure the topics stay stale, so a later lookup tries again. */
  async #load(): Promise<void> {
    if (this.#isLoading) return;
    this.#isLoading = true;
    while (this.#wanted.size > 0) {
      const names = [...this.#wanted].slice(0, topicsPerRequestMax);
      for (const name of names) this.#wanted.delete(name);
      const metadata = await this.#ports.fetchMetadata(names).catch(() => undefined);
      if (metadata !== undefined) this.#apply(metadata);
    }
    this.#isLoading = false;
  }

  #apply({ nodes, topics }: MetadataResponse): void {
    this.#gateways = new Map(nodes.map(({ nodeId, gateway }) => [nodeId, gateway]));
    for (const { name, partitions } of topics) {
      const known = this.#topics.get(name);
      if (known === undefined) continue;
      known.partitions = partitions.map(({ leaderId, leaderEpoch }) => ({ leaderId, leaderEpoch }));
      known.isStale = false;
    }
    this.#ports.onLoaded();
  }
}
