import type { MetricsBuffer } from '../metrics/buffer.js';
import type { CoordinatorLog, GroupCoordinator } from '../model/group-ports.js';
import type {
  GroupOperation,
  GroupOperations,
  GroupRejection,
  GroupResponse,
  ListedGroup,
  ListRequest,
} from '../model/group-requests.js';
import type { TopicId } from '../model/ids.js';
import { listGroups } from '../model/list-groups.js';
import { partitionOfGroup } from '../model/partition-of-group.js';
import type { Clock, DebugLog, PartitionRoute, Random } from '../model/ports.js';
import { failed, type Result } from '../model/result.js';
import { CoordinatorCounters } from './counters.js';
import { groupSizeMaxIn } from './group/settings.js';
import { type GroupCommits, groupCommitsMax } from './group-commits.js';
import { GroupRuntime } from './runtime.js';
import { SeriesSelector } from './series-selector.js';
import type { CoordinatorSettings } from './settings.js';
import { responseWhileLoading } from './while-loading.js';

export interface ShardGroupsOptions {
  readonly openLog: (handle: number, leaderEpoch: number) => CoordinatorLog;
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

const notCoordinator: GroupRejection = { error: 'not-coordinator' };

/** The coordinator of one partition for one leader epoch. */
interface Term {
  readonly leaderEpoch: number;
  readonly log: CoordinatorLog;
  readonly runtime: GroupRuntime;
}

type LedPartition = Pick<PartitionRoute, 'partition' | 'handle' | 'leaderEpoch' | 'replicas'>;

/** The coordinators of all `__consumer_offsets` partitions that one shard leads. Runs on the shard's thread. */
export class ShardGroups implements GroupCoordinator {
  readonly #options: ShardGroupsOptions;
  readonly #counters: CoordinatorCounters;
  readonly #terms = new Map<number, Term>();
  readonly #unopened = new Set<number>();
  readonly #seriesSelector = new SeriesSelector(groupCommitsMax);
  #partitionsCount = 0;

  constructor(options: ShardGroupsOptions) {
    this.#options = options;
    this.#counters = new CoordinatorCounters(options.metricsBuffer);
  }

  get #runtimes(): readonly GroupRuntime[] {
    return Array.from(this.#terms.values(), ({ runtime }) => runtime);
  }

  /**
   * Sets the partitions that this shard leads. A coordinator lasts for one leader epoch, because another node may have led
   * the partition, and changed its groups, between two epochs of this one.
   */
  lead(
    own: readonly LedPartition[],
    { partitionsCount, batchSizeMax }: { readonly partitionsCount: number; readonly batchSizeMax: number },
  ): void {
    const { openLog, metricsBuffer: _, settings, ...rest } = this.#options;
    // The topic keeps the batch size limit that it was created with, which may be lower than the node's current limit.
    const groupSizeMax = Math.min(settings.group.groupSizeMax, groupSizeMaxIn(batchSizeMax));
    const options = { ...rest, settings: { ...settings, group: { ...settings.group, groupSizeMax } } };
    this.#partitionsCount = partitionsCount;
    this.#resignAllBut(own);
    for (const { partition, handle, leaderEpoch, replicas } of own) {
      if (this.#terms.has(partition)) continue;
      if (handle < 0) {
        this.#unopened.add(partition);
        continue;
      }
      const log = openLog(handle, leaderEpoch);
      const isReplicated = replicas.length > 1;
      const runtime = new GroupRuntime({ ...options, partition, partitionsCount, isReplicated, log, counters: this.#counters });
      this.#terms.set(partition, { leaderEpoch, log, runtime });
    }
  }

  #resignAllBut(own: readonly LedPartition[]): void {
    const epochs = new Map(own.map(({ partition, leaderEpoch }) => [partition, leaderEpoch]));
    this.#unopened.clear();
    for (const [partition, { leaderEpoch, log, runtime }] of this.#terms) {
      if (epochs.get(partition) === leaderEpoch) continue;
      this.#terms.delete(partition);
      runtime.close();
      log.close();
    }
  }

  forgetTopic(topic: string, topicId: TopicId): void {
    for (const runtime of this.#runtimes) runtime.forgetTopic(topic, topicId);
  }

  send<V extends GroupOperation>(
    operation: V,
    request: GroupOperations[V]['request'],
    done: (response: GroupResponse<V>) => void,
  ): void {
    const partition = partitionOfGroup(request.groupId, Math.max(1, this.#partitionsCount));
    const runtime = this.#terms.get(partition)?.runtime;
    if (runtime !== undefined) runtime.send(operation, request, done);
    else queueMicrotask(() => done(this.#responseWithoutCoordinator(operation, partition)));
  }

  #responseWithoutCoordinator<V extends GroupOperation>(operation: V, partition: number): GroupResponse<V> {
    // The offsets topic has just been created, and this thread has not received the view change yet.
    if (this.#partitionsCount === 0) return responseWhileLoading(operation);
    return failed(this.#unopened.has(partition) ? notOpened : notCoordinator);
  }

  list(request: ListRequest, done: (response: Result<readonly ListedGroup[], GroupRejection>) => void): void {
    if (this.#unopened.size > 0) queueMicrotask(() => done(failed(notOpened)));
    else listGroups(this.#runtimes, request, done);
  }

  /** Updates the gauges. It visits every group, so call it only periodically. */
  updateMetrics(): void {
    let groups = 0;
    let members = 0;
    let offline = this.#unopened.size;
    for (const runtime of this.#runtimes) {
      groups += runtime.groupsCount;
      members += runtime.membersCount;
      if (!runtime.isServing) offline += 1;
    }
    this.#counters.groups.set(groups);
    this.#counters.members.set(members);
    this.#counters.offline.set(offline);
  }

  /** Returns committed offsets for the lag metric. Called periodically. */
  commits(): readonly GroupCommits[] {
    const all = this.#runtimes.flatMap((runtime) => [...runtime.commits()]);
    return this.#seriesSelector.choose(all).map(({ group, topic, isIdle, offsets }) => {
      // A coordinator that took over just after a topic was deleted may still hold offsets of the old topic with that name.
      const { topicId } = [...offsets.values()].reduce((newest, each) =>
        each.committedAtMs > newest.committedAtMs ? each : newest,
      );
      const current = [...offsets].filter(([, committed]) => (committed.topicId ?? topicId) === topicId);
      return {
        group,
        topic,
        topicId,
        isIdle,
        offsets: Float64Array.from(current.flatMap(([partition, { offset }]) => [partition, offset])),
      };
    });
  }

  /** Prepares the coordinators for shutdown. */
  drain(): void {
    for (const runtime of this.#runtimes) runtime.drain();
  }

  close(): void {
    this.#resignAllBut([]);
  }
}
