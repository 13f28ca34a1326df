// Manages the copying of one mirror on one node. A mirror copies topics from another Kafka cluster, the source, and each node
// copies the partitions that it leads here. Each of those has a `PartitionCopier`, which writes its records. Each source broker
// has a `BrokerFetcher`, which fetches for all the copiers that are attached to it. ../runner.ts calls `tick`.

import type { SourceMetadata } from '../../../kafka-client/cluster.js';
import { PeriodicTask } from '../periodic-task.js';
import type { MirrorPorts } from '../ports.js';
import { type CopiedPartition, keys } from '../store.js';
import { BrokerFetcher } from './broker-fetcher.js';
import { PartitionCopier } from './partition-copier.js';

const opensPerTickMax = 64;
/** The source's leaders are checked once a second, or less often if that would take more than this many partitions a second. */
const checkedPerSecond = 1000;

/** Keeps a copier for each partition of a mirror that this node is to copy, and attaches it to its leader at the source. */
export class MirrorCopier {
  /** Bytes of source batches that this node has copied. */
  copiedSize = 0;
  readonly #ports: MirrorPorts;
  readonly #copiers = new Map<string, PartitionCopier>();
  readonly #fetchers = new Map<string, BrokerFetcher>();
  #closingCount = 0;
  #isFindingLeaders = false;
  readonly #leaderCheck: PeriodicTask;

  constructor(ports: MirrorPorts) {
    this.#ports = ports;
    // If the source cannot be reached, the fetches report that.
    this.#leaderCheck = new PeriodicTask(
      ports.clock,
      () => this.#checkLeaders(),
      () => undefined,
    );
  }

  get copiers(): readonly PartitionCopier[] {
    return [...this.#copiers.values()];
  }

  /** Whether no partition is being copied and no write is in flight. */
  get isIdle(): boolean {
    return this.#copiers.size === 0 && this.#closingCount === 0;
  }

  /** Starts and ends copiers to match `partitions`, and retries those that have failed. */
  tick(partitions: readonly CopiedPartition[]): void {
    const { store } = this.#ports;
    // The key includes how often an operator has moved the partition's position, so that each such move gets a new copier.
    const wanted = new Map(partitions.map((each) => [`${keys.partition(each)}/${store.partition(each).restart?.count}`, each]));
    for (const [key, copier] of this.#copiers) if (!wanted.has(key)) void this.#remove(key, copier);
    for (const [key, target] of wanted) if (!this.#copiers.has(key)) this.#add(key, target);
    for (const [broker, fetcher] of this.#fetchers) {
      if (fetcher.isInUse) continue;
      fetcher.close();
      this.#fetchers.delete(broker);
    }
    const opening = this.copiers.filter(({ needsOpening }) => needsOpening).slice(0, opensPerTickMax);
    if (opening.length > 0) void Promise.all(opening.map((copier) => copier.open())).then(() => this.#findLeaders());
    void this.#findLeaders();
    this.#leaderCheck.startIfDue(1000 * Math.max(1, wanted.size / checkedPerSecond));
  }

  /**
   * Asks the source's brokers, a different one each time, whether any partition has a new leader, and moves its copier there. The
   * fetches alone would not show that. A leader that is cut off from its cluster goes on answering with its old log end, so the
   * local partition would look current. One that is frozen does not answer for a minute.
   */
  async #checkLeaders(): Promise<void> {
    const topics = new Set(this.copiers.flatMap(({ attachment, target }) => (attachment ? target.topic : [])));
    if (topics.size === 0) return;
    this.#ports.source.preferNextBroker();
    const metadata = await this.#ports.source.metadata([...topics]);
    for (const copier of this.copiers) {
      const { topic } = copier.target;
      const localCount = this.#ports.cluster.view.topic(topic)?.partitions.length ?? 0;
      copier.lacksPartitions = (metadata.topics.get(topic)?.partitionsCount ?? 0) > localCount;
      if (copier.detachIfReplaced(metadata) && copier.needsLeader) this.#attach(copier, metadata);
    }
  }

  #add(key: string, target: CopiedPartition): void {
    const onCopied = (size: number) => {
      this.copiedSize += size;
    };
    this.#copiers.set(key, new PartitionCopier(this.#ports, target, onCopied));
  }

  async #remove(key: string, copier: PartitionCopier): Promise<void> {
    this.#copiers.delete(key);
    this.#closingCount++;
    await copier.close();
    this.#closingCount--;
  }

  async #findLeaders(): Promise<void> {
    const waiting = this.copiers.filter(({ needsLeader }) => needsLeader);
    if (waiting.length === 0 || this.#isFindingLeaders) return;
    this.#isFindingLeaders = true;
    try {
      const metadata = await this.#ports.source.metadata([...new Set(waiting.map(({ target }) => target.topic))]);
      for (const copier of waiting) this.#attach(copier, metadata);
    } catch (error) {
      for (const copier of waiting) copier.fail(error);
    }
    this.#isFindingLeaders = false;
  }

  #attach(copier: PartitionCopier, metadata: SourceMetadata): void {
    try {
      const attachment = copier.attach(metadata);
      if (attachment === undefined) return;
      const fetcher = this.#fetchers.get(attachment.broker);
      if (fetcher?.isInUse) fetcher.add(attachment);
      else {
        fetcher?.close();
        this.#fetchers.set(attachment.broker, new BrokerFetcher(this.#ports, attachment));
      }
    } catch (error) {
      copier.fail(error);
    }
  }
}
