// Acts as a member of a share group (KIP-932), which the SDK calls a *queue*, on behalf of a WebSocket client. The client only
// asks for records and acknowledges them. This code joins the group, sends the heartbeats, and follows the assignment.
//
// To *adopt* an assignment is to give the group a start offset in each new partition that lacks one, and then to fetch from those
// partitions. A member also fetches from up to 64 partitions that are assigned to others. That is safe because each record is
// locked by the partition's leader, whatever the assignment is.

import { isDeepStrictEqual } from 'node:util';
import { sleep } from '@millrace/common/async';
import { slicesOf } from '@millrace/common/collections';
import { failed, ok, type Result } from '@millrace/common/result';
import type { Failure } from '@millrace/protocol/errors';
import {
  type HeartbeatResult,
  type MemberHeartbeat,
  memberEpochs,
  memberTiming,
  type NamedPartitions,
} from '../../model/groups/group-members.js';
import type { GroupOperations, GroupResponse } from '../../model/groups/group-requests.js';
import {
  type Absence,
  type FetchedShare,
  partitionKeyOf,
  type SharedPartition,
  type ShareMember,
} from '../../model/groups/share-records.js';
import { groupFailure } from '../operations/group-routing.js';
import { partitionsPerRequestMax } from '../operations/groups.js';
import { resolveOffsets } from '../operations/list-offsets.js';
import type { Operations } from '../operations/operations.js';
import type { Start } from '../partitions/start.js';
import { mapBoundedAsync } from '../requests/map-bounded.js';
import { inRequest } from '../requests/queue.js';
import { configuredStart } from '../share/durable-state.js';

export type QueuePorts = Pick<Operations, 'leaders' | 'groupRouting' | 'routing' | 'clock' | 'shares'>;

export interface QueueJoin extends Omit<MemberHeartbeat, 'memberEpoch'> {
  readonly start: Start | undefined;
}

export interface AcquireRequest {
  readonly recordsMax: number;
  readonly sizeMax: number;
  readonly waitMs: number;
}

/**
 * What becomes of a leaving member's locked records. They are released at once, or stay locked. An `Absence` says why the
 * client has gone without leaving, and `SharePartition.release` then decides.
 */
export type Records = 'release' | 'keep' | Absence;

/** How many partitions a member reads besides its own, so that the records of a busy member do not wait for it. */
const extraPartitionsMax = 64;
const retryMs = 200;
export const notQueueMember: Failure = {
  error: 'unknown-member-id',
  message: 'the member is not in the share group; join again',
};

/** As in Kafka, the coordinator rejects the join of a group of another type with `group-id-not-found`, which explains nothing. */
function idInUse(groupId: string): Failure {
  const message = `'${groupId.slice(0, 200)}' is the ID of a consumer group; give the queue another group ID, or delete that group`;
  return { error: 'inconsistent-group-protocol', message };
}

/** One member of a share group whose client is connected over WebSocket. It has one heartbeat or long poll at the coordinator. */
export class QueueMember {
  readonly #ports: QueuePorts;
  readonly #member: ShareMember;
  readonly #heartbeat: Omit<MemberHeartbeat, 'memberEpoch'>;
  readonly #start: Start | undefined;
  /** Runs a function as part of the join request, so that its time and limits count against the client that joined. */
  readonly #inRequest = inRequest((work: () => void) => work());
  /** The partitions that are fetched from. */
  #partitions = new Map<string, SharedPartition>();
  /** Every partition from which the member has acquired records. It may still hold some after its assignment has changed. */
  readonly #used = new Map<string, SharedPartition>();
  /** The partitions of the last response with records. On a slow link, the client's heartbeats do not name them yet. */
  lastAcquired: readonly SharedPartition[] = [];
  /** The last assignment whose partitions all have a start offset. Most heartbeats repeat it. */
  #adopted: readonly NamedPartitions[] | undefined;
  #assignment: readonly NamedPartitions[] = [];
  #isAdopting = false;
  #joining: Promise<unknown> | undefined;
  #fetch: { readonly done: Promise<unknown>; stop(): void } | undefined;
  /** True once this member has started to leave its share group, or the coordinator has removed it. */
  #hasEnded = false;
  #leaving: { readonly records: Records; readonly done: Promise<Failure | undefined> } | undefined;

  constructor({ start, ...heartbeat }: QueueJoin, ports: QueuePorts) {
    this.#ports = ports;
    this.#member = { groupId: heartbeat.groupId, memberId: heartbeat.memberId };
    this.#heartbeat = heartbeat;
    this.#start = start;
  }

  get groupId(): string {
    return this.#member.groupId;
  }

  get subscription(): Pick<MemberHeartbeat, 'groupId' | 'topics'> {
    return this.#heartbeat;
  }

  /**
   * Joins the group once `prepare` has succeeded. After a failure the caller must still call `leave`, because the coordinator may
   * have added the member.
   */
  async join(prepare: () => Promise<Failure | undefined>): Promise<Failure | undefined> {
    const unprepared = await prepare();
    if (unprepared !== undefined || this.#hasEnded) return unprepared ?? notQueueMember;
    const joining = this.#call('shareHeartbeat', { ...this.#heartbeat, memberEpoch: memberEpochs.join });
    this.#joining = joining;
    const joined = await joining;
    if (!joined.ok) return joined.error.error === 'group-id-not-found' ? idInUse(this.groupId) : groupFailure(joined.error);
    const adopted = this.#follow(joined.value);
    void this.#stayInGroup(joined.value);
    await adopted;
    return undefined;
  }

  async acquire(request: AcquireRequest): Promise<Result<readonly FetchedShare[], Failure>> {
    if (this.#hasEnded) return failed(notQueueMember);
    if (this.#fetch !== undefined)
      return failed({ error: 'invalid-request', message: 'the member is already waiting for records' });
    const { sessionTimeoutMs } = this.#heartbeat;
    this.lastAcquired = [];
    const fetch = {
      ...this.#member,
      ...request,
      sessionTimeoutMs,
      partitions: [...this.#partitions.values()],
      isRecordsMaxStrict: true,
    };
    let stop: () => void = () => undefined;
    const done = new Promise<readonly FetchedShare[]>((resolve) => {
      stop = this.#ports.shares.fetch(fetch, (fetched) => {
        this.lastAcquired = fetched.flatMap(({ topicId, partition, result }) => (result.ok ? { topicId, partition } : []));
        for (const each of this.lastAcquired) this.#used.set(partitionKeyOf(each), each);
        resolve(fetched);
      });
    });
    this.#fetch = { done, stop };
    const fetched = await done;
    this.#fetch = undefined;
    return (this.#leaving?.records ?? 'keep') === 'keep' ? ok(fetched) : failed(notQueueMember);
  }

  leave(records: Records): Promise<Failure | undefined> {
    this.#leaving ??= { records, done: this.#leave(records) };
    return this.#leaving.done;
  }

  async #leave(records: Records): Promise<Failure | undefined> {
    this.#end();
    // The request to leave must not overtake the one to join, nor the release an acquisition.
    await Promise.all([this.#joining, this.#fetch?.done]);
    const held = records === 'keep' ? [] : [...this.#used.values()];
    const absence = records === 'release' || records === 'keep' ? undefined : records;
    const released = new Promise<void>((resolve) => this.#ports.shares.release(this.#member, held, resolve, absence));
    const [failure] = await Promise.all([leaveShareGroup(this.#ports, this.#member), released]);
    return failure;
  }

  #end(): void {
    this.#hasEnded = true;
    this.#fetch?.stop();
  }

  /** Sends a heartbeat whenever the coordinator reports a change, and at least once per interval. */
  async #stayInGroup(joined: HeartbeatResult): Promise<void> {
    let last = joined;
    let isSettled = true;
    while (!this.#hasEnded) {
      const { memberEpoch } = last;
      const waitMs = memberTiming(last, this.#heartbeat.sessionTimeoutMs).heartbeatIntervalMs;
      const polled: GroupResponse<'awaitChange'> | undefined = isSettled
        ? await this.#call('awaitChange', { ...this.#member, memberEpoch, waitMs })
        : undefined;
      if (polled?.ok !== true) await this.#pause();
      if (this.#hasEnded) return;
      const response = await this.#call('shareHeartbeat', { ...this.#heartbeat, memberEpoch });
      if (!response.ok && response.error.error !== 'coordinator-not-available') this.#end();
      isSettled = false;
      if (!response.ok || this.#hasEnded) continue;
      last = response.value;
      void this.#follow(last);
      // If the heartbeat did not show the change that the poll reported, another poll would return at once, in a busy loop.
      const isFalseAlarm: boolean = polled?.ok === true && polled.value.isChanged && last.memberEpoch === memberEpoch;
      isSettled = !isFalseAlarm;
    }
  }

  /** Adopts the latest assignment, and retries in the background. Heartbeats must not wait for a partition that has no leader. */
  async #follow({ assignment = this.#assignment }: Partial<HeartbeatResult> = {}): Promise<void> {
    this.#assignment = assignment;
    if (this.#isAdopting || this.#hasEnded) return;
    this.#isAdopting = true;
    const failure = await this.#adopt(assignment);
    if (failure !== undefined) await this.#pause();
    this.#isAdopting = false;
    if (failure !== undefined || this.#assignment !== assignment) void this.#follow();
  }

  /** Starts fetching from an assignment. After a failure, the affected partitions wait for the next call. */
  async #adopt(own: readonly NamedPartitions[]): Promise<Failure | undefined> {
    const assignment = [...own, ...this.#extraPartitions(own)];
    if (isDeepStrictEqual(assignment, this.#adopted)) return undefined;
    const isKnown = (partition: SharedPartition) => this.#partitions.has(partitionKeyOf(partition));
    // Only these topics were authorized. A join with the ID of another member can be given that member's partitions at first.
    const subscribed = new Set(this.#heartbeat.topics);
    const existing = assignment.filter(({ topic }) => subscribed.has(topic));
    const added = existing
      .map((each) => ({
        ...each,
        partitions: each.partitions.filter((partition) => !isKnown({ topicId: each.topicId, partition })),
      }))
      .filter(({ partitions }) => partitions.length > 0);
    const { ready, failure } = await new Promise<EnsuredOffsets>((resolve) =>
      this.#inRequest(() => resolve(ensureStartOffsets(this.#ports, this.groupId, this.#start, added))),
    );
    const assigned = existing.flatMap(({ topicId, partitions }) => partitions.map((partition) => ({ topicId, partition })));
    const usable = [...assigned.filter(isKnown), ...ready];
    if (ready.length > 0 || usable.length < this.#partitions.size) {
      this.#partitions = new Map(usable.map((each) => [partitionKeyOf(each), each]));
      this.#fetch?.stop();
    }
    this.#adopted = failure === undefined ? assignment : undefined;
    return failure;
  }

  /** Chooses partitions of other members. Each member starts after its own, so that together they cover large topics too. */
  #extraPartitions(own: readonly NamedPartitions[]): readonly NamedPartitions[] {
    const { topics = [] } = this.#heartbeat;
    const [first = { topic: '', partitions: [] }] = own;
    const start = Math.max(0, topics.indexOf(first.topic));
    const extra: NamedPartitions[] = [];
    let room = extraPartitionsMax;
    for (const topic of [...topics.slice(start), ...topics.slice(0, start)].slice(0, extraPartitionsMax)) {
      const route = this.#ports.routing.topic(topic);
      if (route === undefined) continue;
      const { topicId } = route;
      const { length } = route.partitions;
      const owned = new Set(own.find((each) => each.topicId === topicId)?.partitions);
      const candidates = Array.from(
        { length: Math.min(length, owned.size + room) },
        (_, at) => ((first.partitions[0] ?? 0) + at) % length,
      );
      const partitions = candidates.filter((each) => !owned.has(each)).slice(0, room);
      room -= partitions.length;
      extra.push({ topic, topicId, partitions });
    }
    return extra;
  }

  #pause(): Promise<void> {
    return sleep(this.#ports.clock, retryMs);
  }

  #call<V extends 'shareHeartbeat' | 'awaitChange'>(
    operation: V,
    request: GroupOperations[V]['request'],
  ): Promise<GroupResponse<V>> {
    return new Promise((resolve) => this.#ports.groupRouting.forward(operation, request, resolve));
  }
}

/** Removes a member from a share group. Succeeds if it is already gone. */
export function leaveShareGroup({ groupRouting }: QueuePorts, member: ShareMember): Promise<Failure | undefined> {
  const request = { ...member, memberEpoch: memberEpochs.leave, clientId: '', clientHost: '' };
  return new Promise((resolve) =>
    groupRouting.forward('shareHeartbeat', request, (left) => {
      const isGone = left.ok || left.error.error === 'unknown-member-id' || left.error.error === 'group-id-not-found';
      resolve(isGone ? undefined : groupFailure(left.error));
    }),
  );
}

interface EnsuredOffsets {
  /** The partitions that now have a start offset. */
  readonly ready: readonly SharedPartition[];
  /** Why some partitions still have no start offset. `undefined` if all have one. */
  readonly failure: Failure | undefined;
}

/**
 * Gives a share group a start offset in those of the partitions where it has none. A partition's leader would do that only at
 * the first fetch, and could skip records that arrive before then. It would also use the group's config instead of the `start`
 * that this member asked for.
 */
async function ensureStartOffsets(
  { leaders, groupRouting, routing, clock }: QueuePorts,
  groupId: string,
  start: Start | undefined,
  topics: readonly NamedPartitions[],
): Promise<EnsuredOffsets> {
  const ready: SharedPartition[] = [];
  const config = routing.view.groupConfigOf(groupId);
  const failures = await mapBoundedAsync(
    topics.flatMap(split),
    async ({ topic, topicId, partitions }): Promise<Failure | undefined> => {
      const at = start ?? configuredStart(config, routing.topic(topic), clock.wallMs());
      const listed = await resolveOffsets(leaders, { topic, partitions, at, isolation: config.workerIsolationLevel });
      if (!listed.ok) return listed.error;
      if (listed.value.topicId !== topicId) return { error: 'stale-topic-id' };
      const found = listed.value.offsets;
      const offsets = found.flatMap(({ partition, result }) =>
        result.ok ? [{ topic, topicId, partition, startOffset: result.value.offset }] : [],
      );
      const [unlisted] = found.flatMap(({ result }) => (result.ok ? [] : [result.error]));
      return new Promise((resolve) =>
        groupRouting.forward('alterShareOffsets', { groupId, offsets, isOnlyMissing: true }, (stored) => {
          if (stored.ok) for (const { partition } of offsets) ready.push({ topicId, partition });
          resolve(stored.ok ? unlisted : groupFailure(stored.error));
        }),
      );
    },
  );
  return { ready, failure: failures.find((failure) => failure !== undefined) };
}

function split({ partitions, ...topic }: NamedPartitions): readonly NamedPartitions[] {
  return slicesOf(partitions, partitionsPerRequestMax).map((slice) => ({ ...topic, partitions: slice }));
}
