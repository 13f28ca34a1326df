import type { Clock } from '@millrace/common/clock';
import type { MetricsBuffer } from '@millrace/common/metrics/buffer';
import { failed, type Result } from '@millrace/common/result';
import type { Stepwise } from '@millrace/common/stepwise';
import type { TopicId } from '@millrace/protocol/ids';
import type { GroupCluster } from '../../model/groups/group-cluster.js';
import { type GroupCoordinator, listGroups } from '../../model/groups/group-ports.js';
import type {
  GroupOperation,
  GroupOperations,
  GroupRejection,
  GroupResponse,
  ListedGroup,
  ListRequest,
} from '../../model/groups/group-requests.js';
import { partitionOfGroup } from '../../model/groups/partition-of-group.js';
import { PacedQueue } from '../../model/paced-queue.js';
import type { DebugLog, Random } from '../../model/ports.js';
import { type LedPartition, type OpenLog, Terms } from '../log/terms.js';
import { type GroupCommits, groupCommitsMax, idlePerReport, type ReportedCommits } from './group-commits.js';
import { groupSizeMaxIn } from './machine/settings.js';
import { type CoordinatorCounters, coordinatorCounters } from './metrics.js';
import { GroupRuntime } from './runtime.js';
import { type GroupTopic, SeriesSelector } from './series-selector.js';
import { type CommittedTopic, responseWhileLoading } from './serving.js';
import type { CoordinatorSettings } from './settings.js';

export interface ShardGroupsOptions {
  readonly openLog: OpenLog;
  readonly cluster: GroupCluster;
  readonly clock: Clock;
  readonly random: Random;
  readonly settings: CoordinatorSettings;
  readonly metricsBuffer: MetricsBuffer;
  /** Receives a message for the operator that says why some groups are currently unavailable. */
  readonly onProblem: (problem: string) => void;
  readonly debug: DebugLog;
}

/** The error for a partition whose files could not be opened, so that its committed offsets are unknown. */
const notOpened: GroupRejection = { error: 'coordinator-not-available' };

const busy = failed<GroupRejection>({ error: 'coordinator-not-available' });

/** The coordinators of all `__consumer_offsets` partitions that one shard leads. Runs on the shard's thread. */
export class ShardGroups implements GroupCoordinator {
  readonly #options: ShardGroupsOptions;
  readonly #counters: CoordinatorCounters;
  readonly #terms: Terms<GroupRuntime>;
  readonly #requests: PacedQueue;
  readonly #seriesSelector = new SeriesSelector(groupCommitsMax);
  #reportsCount = 0;

  constructor(options: ShardGroupsOptions) {
    this.#options = options;
    this.#terms = new Terms(options.openLog);
    this.#requests = new PacedQueue(options.clock, options.settings.requestsMax);
    this.#counters = coordinatorCounters(options.metricsBuffer);
  }

  /** Sets the partitions that this shard leads. */
  lead(
    own: readonly LedPartition[],
    { partitionsCount, batchSizeMax }: { readonly partitionsCount: number; readonly batchSizeMax: number },
  ): void {
    const { openLog: _openLog, metricsBuffer: _metricsBuffer, settings, ...rest } = this.#options;
    // The topic keeps the batch size limit that it was created with, which may be lower than the node's current limit.
    const groupSizeMax = Math.min(settings.group.groupSizeMax, groupSizeMaxIn(batchSizeMax));
    const options = { ...rest, settings: { ...settings, group: { ...settings.group, groupSizeMax } } };
    this.#terms.lead(own, partitionsCount, ({ partition, replicas }, log) => {
      const isReplicated = replicas.length > 1;
      return new GroupRuntime({ ...options, partition, partitionsCount, isReplicated, log, counters: this.#counters });
    });
  }

  forgetTopic(topic: string, topicId: TopicId): void {
    for (const runtime of this.#terms.runtimes) runtime.forgetTopic(topic, topicId);
  }

  send<V extends GroupOperation>(
    operation: V,
    request: GroupOperations[V]['request'],
    done: (response: GroupResponse<V>) => void,
  ): void {
    const isAccepted = this.#requests.add(request.groupId, () => {
      const partition = partitionOfGroup(request.groupId, this.#terms.partitionsCount);
      const runtime = this.#terms.runtimeOf(partition);
      if (runtime !== undefined) runtime.send(operation, request, done);
      else queueMicrotask(() => done(this.#responseWithoutCoordinator(operation, partition)));
    });
    if (!isAccepted) queueMicrotask(() => done(busy));
  }

  #responseWithoutCoordinator<V extends GroupOperation>(operation: V, partition: number): GroupResponse<V> {
    const error = this.#terms.errorFor(partition);
    return error === 'coordinator-load-in-progress' ? responseWhileLoading(operation) : failed({ error });
  }

  list(request: ListRequest, done: (response: Result<readonly ListedGroup[], GroupRejection>) => void): void {
    if (!this.#requests.add('', () => this.#list(request, done))) queueMicrotask(() => done(busy));
  }

  #list(...[request, done]: Parameters<GroupCoordinator['list']>): void {
    const { partition } = request;
    if (partition !== undefined) {
      const runtime = this.#terms.runtimeOf(partition);
      if (runtime !== undefined) runtime.list(request, done);
      else queueMicrotask(() => done(failed({ error: this.#terms.errorFor(partition) })));
    } else if (this.#terms.unopenedCount > 0) queueMicrotask(() => done(failed(notOpened)));
    else listGroups(this.#terms.runtimes, request, done);
  }

  /** Updates the gauges. It visits every group, so call it only periodically. */
  updateMetrics(): void {
    const counts = {
      size: 0,
      classic: { groups: 0, members: 0 },
      consumer: { groups: 0, members: 0 },
      share: { groups: 0, members: 0 },
    };
    let offline = this.#terms.unopenedCount;
    for (const runtime of this.#terms.runtimes) {
      runtime.addTo(counts);
      if (!runtime.isServing) offline += 1;
    }
    this.#counters.setCounts(counts);
    this.#counters.offline.set(offline);
  }

  /** Returns committed offsets for the lag metric. Called periodically. */
  *commits(): Stepwise<ReportedCommits> {
    const isLoading = this.#terms.unopenedCount > 0 || [...this.#terms.runtimes].some(({ isServing }) => !isServing);
    const all: CommittedTopic[] = [];
    const commits: GroupCommits[] = [];
    // One topic can have 10,000 offsets, so both loops may pause after each topic.
    for (const runtime of this.#terms.runtimes)
      for (const topic of runtime.commits()) {
        all.push(topic);
        yield;
      }
    const chosen = this.#seriesSelector.choose(all);
    // An offset is *idle* if no member subscribes to its topic. Those take turns, about `idlePerReport` in each report, and the
    // rest are only named in `waiting`.
    const reportsPerCycle = Math.ceil(chosen.filter(({ isIdle }) => isIdle).length / idlePerReport);
    const waiting: GroupTopic[] = [];
    this.#reportsCount += 1;
    for (const [index, { group, topic, isIdle, read }] of chosen.entries()) {
      if (isIdle && (index + this.#reportsCount) % reportsPerCycle !== 0) waiting.push({ group, topic, isIdle });
      else commits.push({ group, topic, isIdle, ...read() });
      yield;
    }
    return { commits, waiting, totalCount: all.length, ...(isLoading && { isLoading }) };
  }

  /** Prepares the coordinators for shutdown. */
  drain(): void {
    for (const runtime of this.#terms.runtimes) runtime.drain();
  }

  close(): void {
    this.#terms.close();
    this.#requests.flush();
  }
}
