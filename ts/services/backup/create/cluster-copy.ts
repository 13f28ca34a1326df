// Directs the copying for one backup: it has each partition uploaded to the bucket by its leader, and makes all logs end at a
// consistent point. create.ts calls `run`, and stores the result as the *manifest*, the object that describes the backup.
//
// In a *pass*, each node is sent its *share* (share.ts): the partitions that it leads, with the chunks of records that each has
// in the bucket so far. It uploads the rest. Passes repeat until one is quick. Then the *cut* is taken, the offset in each
// partition at which the backup ends (cut.ts), and a last pass copies up to it.
//
// The other order would lose keys. Say the cut came first, at 100, and key `a` is at 40. During a long upload, `a` is written
// again at 120, and compaction removes the record at 40 before it is read.
//
// What remains to be read after the cut is only seconds old. The cut is dropped, and another is taken, if any of that is gone, a
// leader has changed, or a node has not finished its share. Every partition in a manifest has therefore been reported complete up
// to the same cut.

import type { PartitionUsage } from '@millrace/client';
import { errorForName } from '@millrace/client/internal/core/errors';
import { sleep, unlessAborted } from '@millrace/common/async';
import { systemClock } from '@millrace/common/clock';
import { S3Error } from '@millrace/common/s3/errors';
import { scheduleTopic } from '@millrace/protocol/internal-topics';
import { isReadOnlyTopic } from '../../../model/read-only.js';
import { type ChunkIndex, type Manifest, type PartitionBackup, storedPartOf, type TopicBackup } from '../bucket/manifest.js';
import { type ClusterClient, isTransient } from '../cluster-client.js';
import { BackupError } from '../errors.js';
import { forEachConcurrently, type Job } from '../job.js';
import { type Cut, readLeaderEpochs, takeCut } from './cut.js';
import type { CopyState } from './partition-copy.js';
import type { CopyTask, ShareApi, ShareReport, TaskResult } from './share.js';
import { describeSourceTopics, type SourceTopic } from './source-topics.js';
import type { TieredRecords } from './tiered-records.js';

type Contents = Omit<Manifest, 'id' | 'uploadedSize'>;

export interface ClusterCopyPorts {
  readonly job: Job;
  readonly cluster: ClusterClient;
  readonly runId: string;
  readonly tiered: TieredRecords;
  /** The limit for all nodes together. */
  readonly maxBytesPerSecond: number | undefined;
  sharesOn(nodeId: number): ShareApi;
}

interface Assignment {
  readonly topic: SourceTopic;
  readonly task: CopyTask;
}

const cutsMax = 10;
/** Catching up ends with the first pass that takes less than `quickPassMs`. */
const passesMax = 4;
const quickPassMs = 2000;
/** A backup fails once this many passes in a row have lost a node. */
const lostPassesMax = 60;
const lostPassPauseMs = 1000;
/**
 * The tasks of a share take about this many bytes of JSON, because they travel on the connections that carry the metadata log.
 */
const shareSizeTarget = 2 ** 19;
const callMsMax = 30_000;
const pageWritesMax = 8;

export class ClusterCopy {
  readonly #ports: ClusterCopyPorts;
  /**
   * Each partition's chunks: `#inherited` as the previous backup left them, and `#states` as they are now. Both are keyed by
   * topic ID, so a recreated topic starts from nothing.
   */
  readonly #inherited: ReadonlyMap<string, readonly CopyState[]>;
  readonly #states = new Map<string, CopyState[]>();
  #sharesCount = 0;
  #busyNodesCount = 0;
  #uploadedSize = 0;

  constructor(ports: ClusterCopyPorts, inherited: ChunkIndex) {
    this.#ports = ports;
    this.#inherited = new Map(inherited.topics.map(({ topicId, partitions }) => [topicId, partitions]));
  }

  get uploadedSize(): number {
    return this.#uploadedSize;
  }

  /** The chunks that the nodes have reported as stored. */
  get index(): ChunkIndex {
    return {
      topics: [...this.#states].map(([topicId, states]) => ({ topicId, partitions: states.map((each) => storedPartOf(each)) })),
    };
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
    const { job, cluster } = this.#ports;
    for (let count = 0, lostCount = 0; count < passesMax;) {
      const startMs = performance.now();
      const { loss } = await this.#copyAll(await describeSourceTopics(cluster), undefined);
      if (loss === undefined) {
        if (performance.now() - startMs < quickPassMs) return;
        count = count + 1;
        lostCount = 0;
        continue;
      }
      if (++lostCount === lostPassesMax) throw new BackupError(`${loss}; check \`millrace cluster status\` and that node's log`);
      if (lostCount === 1) job.notify(`${loss}; the leaders of its partitions continue from there`);
      await sleep(systemClock, lostPassPauseMs, job.signal);
    }
  }

  async #copyToCut(): Promise<Contents | { readonly obstacle: string }> {
    const { job, cluster } = this.#ports;
    const timeMs = (job.wallMs ?? Date.now)();
    const epochsBefore = await readLeaderEpochs(cluster);
    const cut = await takeCut(cluster);
    // Settings and schemas are read after the cut, so they are at least as new as the records that need them.
    const [sources, metadata] = await Promise.all([
      describeSourceTopics(cluster),
      cluster.request((api) => api.exportMetadata()),
    ]);
    const { changed, loss } = await this.#copyAll(sources, cut);
    if (loss !== undefined) return { obstacle: loss };
    if (changed !== undefined) {
      return { obstacle: `${changed} loses records within seconds; raise its min.compaction.lag.ms or its retention` };
    }
    const epochsAfter = await readLeaderEpochs(cluster);
    if ([...epochsAfter].some(([partition, epoch]) => (epochsBefore.get(partition) ?? epoch) !== epoch)) {
      return { obstacle: 'partition leaders keep changing; check `millrace cluster status`' };
    }
    const topics = await this.#withTieredRecords(sources.map((topic) => this.#backupOf(topic, cut)));
    if (topics === undefined) return { obstacle: 'tiered logs keep being deleted or truncated; check `millrace cluster status`' };
    return { ...metadata, timeMs, excludedCommits: cut.excludedCommits, topics };
  }

  /**
   * Runs one pass. In the result, `changed` names a topic that lost records before they were read, and `loss` describes a share
   * that its node did not finish. After a cut, either means that another must be taken.
   */
  async #copyAll(topics: readonly SourceTopic[], cut: Cut | undefined) {
    const byLeader = new Map<number, Assignment[]>();
    for (const topic of topics) {
      for (const log of topic.logs) {
        const leaderId = topic.leaderIds[log.partition] as number;
        const assignments = byLeader.getOrInsert(leaderId, []);
        assignments.push({ topic, task: this.#taskFor(topic, log, cut) });
      }
    }
    const outcome: { changed?: string; loss?: string } = {};
    const onResult = ({ topic, task: { source } }: Assignment, { isComplete, markers }: TaskResult) => {
      if (!isComplete) outcome.changed = topic.name;
      for (const marker of markers) cut?.observe(source, marker.offset, marker);
    };
    // The first failure cancels the shares of the other nodes.
    const failure = new AbortController();
    const signal = AbortSignal.any([this.#ports.job.signal, failure.signal]);
    const copyOn = async (nodeId: number, assignments: readonly Assignment[]) => {
      try {
        for (const share of splitIntoShares(assignments)) await this.#runShare(nodeId, share, signal, onResult);
      } catch (error) {
        if (isTransient(error)) outcome.loss = `node ${nodeId} did not finish its share (${(error as Error).message})`;
        else failure.abort(error);
      }
      this.#busyNodesCount--;
    };
    this.#busyNodesCount = byLeader.size;
    await Promise.all([...byLeader].map(([nodeId, assignments]) => copyOn(nodeId, assignments)));
    signal.throwIfAborted();
    return outcome;
  }

  async #runShare(
    nodeId: number,
    assignments: readonly Assignment[],
    signal: AbortSignal,
    onResult: (assignment: Assignment, result: TaskResult) => void,
  ): Promise<void> {
    const { job, runId, maxBytesPerSecond, sharesOn } = this.#ports;
    const node = sharesOn(nodeId);
    const id = { runId, number: ++this.#sharesCount };
    const limit = () => ({ maxBytesPerSecond: maxBytesPerSecond && maxBytesPerSecond / this.#busyNodesCount });
    signal.throwIfAborted();
    await inTime(node.start({ ...id, keyId: job.keyring?.keyId, tasks: assignments.map(({ task }) => task) }, limit()));
    let report: ShareReport | undefined;
    while (report?.hasEnded !== true) {
      const previous = report;
      report = await inTime(node.report({ ...id, ...limit(), cancels: signal.aborted }));
      this.#record(assignments, report, previous);
      for (const notice of report.notices) job.notify(`node ${nodeId}: ${notice}`);
    }
    const { failure, results } = report;
    if (failure !== undefined) {
      const message = `node ${nodeId}: ${failure.message}`;
      throw failure.reason === 'cluster' ? new BackupError(message) : new S3Error(failure.reason, message);
    }
    for (const [index, assignment] of assignments.entries()) onResult(assignment, results[index] as TaskResult);
  }

  #record(assignments: readonly Assignment[], report: ShareReport, previous: ShareReport | undefined): void {
    for (const [index, { task }] of assignments.entries())
      this.#statesOf(task.source.topicId)[task.source.partition] = (report.results[index] as TaskResult).state;
    for (const name of ['size', 'doneCount', 'totalCount'] as const)
      this.#ports.job.progress[name] += report[name] - (previous?.[name] ?? 0);
    this.#uploadedSize += report.size - (previous?.size ?? 0);
  }

  #statesOf(topicId: string): CopyState[] {
    return this.#states.getOrInsert(topicId, []);
  }

  #taskFor(topic: SourceTopic, log: PartitionUsage, cut: Cut | undefined): CopyTask {
    const { topicId, isCompacted, deleteRetentionMs } = topic;
    const { partition, logStartOffset, highWatermark, size } = log;
    const source = { topic: topic.name, topicId, partition };
    const states = this.#statesOf(topicId);
    const state = states[partition] ?? this.#inherited.get(topicId)?.[partition] ?? { chunks: [] };
    states[partition] = state;
    const ownCut = isCut(topic) ? cut : undefined;
    // The pass reads a little beyond the cut, up to its `horizon`, to find the transactions whose markers lie on both sides of
    // it.
    const endOffset = ownCut?.offsetOf(source, 'horizon') ?? highWatermark;
    const tieredUntil = this.#ports.tiered.endOf(source);
    const copiedUntil = state.position?.nextOffset ?? state.chunks.at(-1)?.endOffset ?? 0;
    this.#ports.job.progress.totalCount += Math.max(0, endOffset - Math.max(copiedUntil, logStartOffset, tieredUntil));
    const request = { log: { logStartOffset, highWatermark, size }, isCompacted, deleteRetentionMs, endOffset, tieredUntil };
    return {
      source,
      state,
      request: { ...request, allowsGaps: isReadOnlyTopic(topic) },
      markersFrom: ownCut?.offsetOf(source, 'start'),
    };
  }

  #backupOf(topic: SourceTopic, cut: Cut): TopicBackup {
    const { name, topicId, replicationFactor, configs, logs } = topic;
    const partitions = logs.map(({ partition, logStartOffset }) => {
      const state = this.#statesOf(topicId)[partition] as CopyState;
      const endOffset = isCut(topic) ? cut.offsetOf({ topicId, partition }, 'end') : (state.position?.nextOffset ?? 0);
      return { ...storedPartOf(state), logStartOffset: Math.min(logStartOffset, endOffset), endOffset };
    });
    return { name, topicId, replicationFactor, configs, partitions };
  }

  /** Returns undefined if the tiered segments of some partition no longer belong to its log. */
  async #withTieredRecords(topics: readonly TopicBackup[]): Promise<readonly TopicBackup[] | undefined> {
    const completed = topics.map((topic) => ({ ...topic, partitions: [...topic.partitions] }));
    const all = completed.flatMap(({ topicId, partitions }) =>
      partitions.map((_, partition) => ({ topicId, partition, partitions })),
    );
    let isIntact = true;
    await forEachConcurrently(all, pageWritesMax, async ({ topicId, partition, partitions }) => {
      const backup = await this.#ports.tiered.addTo({ topicId, partition }, partitions[partition] as PartitionBackup);
      if (backup === undefined) isIntact = false;
      else partitions[partition] = backup;
    });
    return isIntact ? completed : undefined;
  }
}

function* splitIntoShares(assignments: readonly Assignment[]): Generator<readonly Assignment[]> {
  let start = 0;
  let size = 0;
  for (const [index, { task }] of assignments.entries()) {
    size += JSON.stringify(task).length;
    if (size < shareSizeTarget && index < assignments.length - 1) continue;
    yield assignments.slice(start, index + 1);
    start = index + 1;
    size = 0;
  }
}

/** A node whose backup service hangs counts as lost. */
async function inTime<T>(call: Promise<T>): Promise<T> {
  const timeout = new AbortController();
  const cancel = systemClock.after(callMsMax, () =>
    timeout.abort(errorForName('timed-out', 'its backup service does not respond')),
  );
  return unlessAborted(call, timeout.signal).finally(cancel);
}

/**
 * Whether a topic's backup must end at the cut. Read-only topics need not, because no client runs transactions on them. The topic
 * of scheduled jobs (records that the cluster appends to a topic later) must. Otherwise a job that was sent after the cut would
 * be saved as sent, although the backup of its target topic lacks the record.
 */
const isCut = (topic: SourceTopic) => !isReadOnlyTopic(topic) || topic.name === scheduleTopic;
