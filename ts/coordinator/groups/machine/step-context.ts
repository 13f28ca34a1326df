import { failed, ok } from '@millrace/common/result';
import type { GroupCluster } from '../../../model/groups/group-cluster.js';
import type { GroupError } from '../../../model/groups/group-errors.js';
import type { MemberTiming, ModernGroupType } from '../../../model/groups/group-members.js';
import type { CommitRequest, GroupOperation, GroupOperations, GroupResponse } from '../../../model/groups/group-requests.js';
import type { ModernChange } from '../records/modern-record.js';
import type { GroupRecord, OffsetRecord } from '../records/record.js';
import { type Group, metadataFor, type RequestId } from './group.js';
import type { Member } from './members.js';
import type { GroupSettings } from './settings.js';

export interface Now {
  /** Monotonic time, for deadlines. */
  readonly monotonicMs: number;
  /** Wall-clock time in whole milliseconds, for stored timestamps. */
  readonly wallMs: number;
}

type Producer = NonNullable<CommitRequest['producer']>;

export interface Reply {
  readonly requestId: RequestId;
  readonly response: GroupResponse;
  /**
   * Set for the response to `awaitChange`, a long poll that only tells a member whether to send a heartbeat now. It reveals no
   * state, so it does not wait for any record to be durable.
   */
  readonly isHint?: boolean;
}

/**
 * The effects of one event. `records` are appended in order, and no reply is sent until they and all earlier records are
 * durable.
 */
export interface Effects {
  readonly records: readonly GroupRecord[];
  /** Set if the records belong to this producer's transaction. The log may reject them, and the replies then become errors. */
  readonly producer: Producer | undefined;
  readonly replies: readonly Reply[];
  /** Debug-level notes on what happened to the group and why. */
  readonly notes: readonly string[];
}

/** The context in which a group handles one event. It provides the inputs and collects the effects. */
export class StepContext implements Effects {
  readonly group: Group;
  readonly now: Now;
  readonly settings: GroupSettings;
  readonly cluster: GroupCluster;
  /** The most partitions that a new target assignment may have. */
  readonly partitionsMax: number;
  readonly records: GroupRecord[] = [];
  producer: Producer | undefined;
  readonly replies: Reply[] = [];
  readonly notes: string[] = [];

  constructor(group: Group, now: Now, settings: GroupSettings, cluster: GroupCluster, hasMemory: boolean) {
    this.partitionsMax = hasMemory ? Number.POSITIVE_INFINITY : (group.stored.modern?.targetedCount ?? 0);
    this.group = group;
    this.now = now;
    this.settings = settings;
    this.cluster = cluster;
  }

  respond<V extends GroupOperation>(_operation: V, requestId: RequestId, value: GroupOperations[V]['response']): void {
    this.replies.push({ requestId, response: ok(value) });
  }

  reject(requestId: RequestId, error: GroupError, memberId?: string): void {
    this.replies.push({ requestId, response: failed(memberId === undefined ? { error } : { error, memberId }) });
  }

  reply(requestId: RequestId, response: GroupResponse): void {
    this.replies.push({ requestId, response });
  }

  /** Ends an `awaitChange` request. */
  hint(requestId: RequestId, isChanged: boolean): void {
    this.replies.push({ requestId, response: ok({ isChanged }), isHint: true });
  }

  record(record: GroupRecord): void {
    this.group.stored.apply(record);
    this.records.push(record);
  }

  recordModern(type: ModernGroupType, change: ModernChange): void {
    this.record({ kind: 'modern', groupId: this.group.groupId, type, ...change });
  }

  /** Writes an offset in a transaction. An event writes either such records or others, never both. */
  recordPending(producer: Producer, record: OffsetRecord): void {
    this.group.stored.pending.add(producer.producerId, record);
    this.producer = producer;
    this.records.push(record);
  }

  /** Writes a record of the group's current metadata. */
  recordGroup(): void {
    this.record({ kind: 'group', groupId: this.group.groupId, metadata: metadataFor(this.group) });
  }

  /** Restarts a member's session timeout, after a request from it or a response to it. */
  renewSession(member: Member): void {
    member.sessionDeadlineMs = this.deadline(member.sessionTimeoutMs);
  }

  timingOf(type: ModernGroupType): MemberTiming {
    const config = this.cluster.configOf(this.group.groupId);
    return type === 'share'
      ? { sessionTimeoutMs: config.shareSessionTimeoutMs, heartbeatIntervalMs: config.shareHeartbeatIntervalMs }
      : { sessionTimeoutMs: config.consumerSessionTimeoutMs, heartbeatIntervalMs: config.consumerHeartbeatIntervalMs };
  }

  /** Returns the deadline after this delay, and schedules a tick of the group for that time. */
  deadline(delayMs: number): number {
    const deadlineMs = this.now.monotonicMs + delayMs;
    this.group.wakeAtMs = Math.min(this.group.wakeAtMs, deadlineMs);
    return deadlineMs;
  }

  transitionTo(state: Group['state']): void {
    this.group.state = state;
    this.group.changedAtMs = this.now.wallMs;
  }
}
