// Copies all logs, and ends them at a cut.
//
// The bulk is copied before the cut is taken. The other order would lose keys: while a long upload runs, compaction replaces
// records from before the cut with records from after it. What remains to be read after the cut is seconds old. If any of that
// is gone, or a leader has changed, the cut is void and another is taken.

import type { PartitionUsage } from '@millrace/client';
import type { StoredBatch } from '@millrace/protocol/records/batches';
import { isReadOnlyTopic } from '../../../model/read-only.js';
import type { ChunkIndex, Manifest, PartitionIndex, TopicBackup } from '../bucket/manifest.js';
import { isTopicGone } from '../cluster-client.js';
import { commitOf } from '../commits.js';
import { BackupError, forEachConcurrently } from '../job.js';
import { type Cut, readLeaderEpochs, takeCut } from './cut.js';
import { type CopyPorts, type CopyRequest, PartitionCopy } from './partition-copy.js';
import { describeSourceTopics, type SourceTopic } from './source-topics.js';

type Contents = Omit<Manifest, 'id' | 'uploadedSize'>;

const partitionsInFlightMax = 4;
const cutsMax = 10;
/** Catching up ends with the first pass that takes less than `quickPassMs`. */
const passesMax = 4;
const quickPassMs = 2000;

export class ClusterCopy {
  readonly #ports: CopyPorts;
  /** Both are keyed by topic ID, so a recreated topic starts from nothing. */
  readonly #inherited: ReadonlyMap<string, readonly PartitionIndex[]>;
  readonly #copies = new Map<string, PartitionCopy[]>();

  constructor(ports: CopyPorts, inherited: ChunkIndex) {
    this.#ports = ports;
    this.#inherited = new Map(inherited.topics.map(({ topicId, partitions }) => [topicId, partitions]));
  }

  /** All chunks so far, including those whose upload is pending. */
  get index(): ChunkIndex {
    return { topics: [...this.#copies].map(([topicId, copies]) => ({ topicId, partitions: copies.map(({ index }) => index) })) };
  }

  async run(): Promise<Contents> {
    for (let count = 1; ; count++) {
      await this.#catchUp();
      const outcome = await this.#copyToCut();
      if (!('obstacle' in outcome)) return outcome;
      if (count === cutsMax)
        throw new BackupError(`found no consistent end for the backup in ${cutsMax} attempts: ${outcome.obstacle}`);
    }
  }

  async #catchUp(): Promise<void> {
    for (let count = 0; count < passesMax; count++) {
      const startMs = performance.now();
      await this.#copyAll(await describeSourceTopics(this.#ports.cluster), undefined);
      if (performance.now() - startMs < quickPassMs) return;
    }
  }

  async #copyToCut(): Promise<Contents | { readonly obstacle: string }> {
    const { job, cluster } = this.#ports;
    const timeMs = (job.wallMs ?? Date.now)();
    const epochsBefore = await readLeaderEpochs(cluster);
    const cut = await takeCut(cluster);
    // Settings and schemas are read after the cut, so they are at least as new as the records that need them.
    const [topics, metadata] = await Promise.all([describeSourceTopics(cluster), cluster.request((api) => api.exportMetadata())]);
    const [changed] = await this.#copyAll(topics, cut);
    if (changed !== undefined) {
      return { obstacle: `${changed} loses records within seconds; raise its min.compaction.lag.ms or its retention` };
    }
    const epochsAfter = await readLeaderEpochs(cluster);
    if ([...epochsAfter].some(([partition, epoch]) => (epochsBefore.get(partition) ?? epoch) !== epoch)) {
      return { obstacle: 'partition leaders keep changing; check `millrace cluster status`' };
    }
    return {
      ...metadata,
      timeMs,
      excludedCommits: cut.excludedCommits,
      topics: topics.map((topic) => this.#backupOf(topic, cut)),
    };
  }

  /** Returns the names of the topics that make a cut void. */
  async #copyAll(topics: readonly SourceTopic[], cut: Cut | undefined): Promise<ReadonlySet<string>> {
    const tasks = topics.flatMap((topic) =>
      topic.logs.map((log) => ({ topic, copy: this.#copyOf(topic, log.partition), request: requestFor(topic, log, cut) })),
    );
    for (const { copy, request } of tasks) {
      this.#ports.job.progress.totalCount += Math.max(
        0,
        request.endOffset - Math.max(copy.nextOffset, request.log.logStartOffset),
      );
    }
    const changed = new Set<string>();
    await forEachConcurrently(tasks, partitionsInFlightMax, async ({ topic, copy, request }) => {
      try {
        if (!(await copy.copy(request)) && !isReadOnlyTopic(topic)) changed.add(topic.name);
      } catch (error) {
        if (!isTopicGone(error)) throw error;
        changed.add(topic.name);
      }
    });
    return changed;
  }

  #copyOf({ name: topic, topicId }: SourceTopic, partition: number): PartitionCopy {
    const copies = this.#copies.get(topicId) ?? [];
    this.#copies.set(topicId, copies);
    copies[partition] ??= new PartitionCopy(
      this.#ports,
      { topic, topicId, partition },
      this.#inherited.get(topicId)?.[partition],
    );
    return copies[partition];
  }

  #backupOf(topic: SourceTopic, cut: Cut): TopicBackup {
    const { name, topicId, replicationFactor, configs, logs } = topic;
    const partitions = logs.map(({ partition, logStartOffset }) => {
      const { index, nextOffset } = this.#copyOf(topic, partition);
      const endOffset = isReadOnlyTopic(topic) ? nextOffset : cut.offsetOf({ topicId, partition }, 'end');
      return { ...index, logStartOffset: Math.min(logStartOffset, endOffset), endOffset };
    });
    return { name, topicId, replicationFactor, configs, partitions };
  }
}

/** This cluster's transactions cannot write to a read-only topic, so the cut does not apply to it. */
function requestFor(topic: SourceTopic, log: PartitionUsage, cut: Cut | undefined): CopyRequest {
  const { topicId, isCompacted, deleteRetentionMs } = topic;
  if (cut === undefined || isReadOnlyTopic(topic)) return { log, isCompacted, deleteRetentionMs, endOffset: log.highWatermark };
  const partition = { topicId, partition: log.partition };
  const onBatch = (batch: StoredBatch) => {
    const commit = commitOf(batch);
    if (commit !== undefined) cut.observe(partition, batch.header.baseOffset, commit);
  };
  return { log, isCompacted, deleteRetentionMs, endOffset: cut.offsetOf(partition, 'horizon'), onBatch };
}
