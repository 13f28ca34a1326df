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
  readonly openLog: (handle: number) => CoordinatorLog;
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

/** The coordinators of all `__consumer_offsets` partitions that one shard leads. Runs on the shard's thread. */
export class ShardGroups implements GroupCoordinator {
  readonly #options: ShardGroupsOptions;
  readonly #counters: CoordinatorCounters;
  readonly #runtimes = new Map<number, GroupRuntime>();
  readonly #unopened = new Set<number>();
  readonly #seriesSelector = new SeriesSelector(groupCommitsMax);
  #partitionsCount = 0;

  constructor(options: ShardGroupsOptions) {
    this.#options = options;
    this.#counters = new CoordinatorCounters(options.metricsBuffer);
  }

  /** Starts coordinators for the partitions that this shard leads. Existing coordinators are unaffected. */
  lead(
    own: readonly Pick<PartitionRoute, 'partition' | 'handle'>[],
    { partitionsCount, batchSizeMax }: { readonly partitionsCount: number; readonly batchSizeMax: number },
  ): void {
    const { openLog, metricsBuffer: _, settings, ...rest } = this.#options;
    // The topic keeps the batch size limit that it was created with, which may be lower than the node's current limit.
    const groupSizeMax = Math.min(settings.group.groupSizeMax, groupSizeMaxIn(batchSizeMax));
    const options = { ...rest, settings: { ...settings, group: { ...settings.group, groupSizeMax } } };
    this.#partitionsCount = partitionsCount;
    for (const { partition, handle } of own) {
      if (this.#runtimes.has(partition)) continue;
      if (handle < 0) {
        this.#unopened.add(partition);
        continue;
      }
      this.#unopened.delete(partition);
      const log = openLog(handle);
      this.#runtimes.set(partition, new GroupRuntime({ ...options, partition, partitionsCount, log, counters: this.#counters }));
    }
  }

  forgetTopic(topic: string, topicId: TopicId): void {
    for (const runtime of this.#runtimes.values()) runtime.forgetTopic(topic, topicId);
  }

  send<V extends GroupOperation>(
    operation: V,
    request: GroupOperations[V]['request'],
    done: (response: GroupResponse<V>) => void,
  ): void {
    const partition = partitionOfGroup(request.groupId, Math.max(1, this.#partitionsCount));
    const runtime = this.#runtimes.get(partition);
    // An unknown partition is treated as loading: its shard has it, but this thread has not received the view change yet.
    if (runtime !== undefined) runtime.send(operation, request, done);
    else queueMicrotask(() => done(this.#unopened.has(partition) ? failed(notOpened) : responseWhileLoading(operation)));
  }

  list(request: ListRequest, done: (response: Result<readonly ListedGroup[], GroupRejection>) => void): void {
    if (this.#unopened.size > 0) queueMicrotask(() => done(failed(notOpened)));
    else listGroups([...this.#runtimes.values()], request, done);
  }

  /** Updates the gauges. It visits every group, so call it only periodically. */
  updateMetrics(): void {
    let groups = 0;
    let members = 0;
    let offline = this.#unopened.size;
    for (const runtime of this.#runtimes.values()) {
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
    const all = [...this.#runtimes.values()].flatMap((runtime) => [...runtime.commits()]);
    return this.#seriesSelector.choose(all).map(({ group, topic, isIdle, offsets }) => {
      const pairs = Array.from(offsets, ([partition, { offset }]) => [partition, offset]);
      return { group, topic, isIdle, offsets: Float64Array.from(pairs.flat()) };
    });
  }

  /** Prepares the coordinators for shutdown. */
  drain(): void {
    for (const runtime of this.#runtimes.values()) runtime.drain();
  }

  close(): void {
    for (const runtime of this.#runtimes.values()) runtime.close();
  }
}
