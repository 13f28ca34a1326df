import { isDeepStrictEqual } from 'node:util';
import { type Group, newGroup, restoreGroup } from '../../../../ts/coordinator/groups/machine/group.js';
import { groupDefaults } from '../../../../ts/coordinator/groups/machine/settings.js';
import { type GroupEvent, step } from '../../../../ts/coordinator/groups/machine/step.js';
import type { Effects } from '../../../../ts/coordinator/groups/machine/step-context.js';
import type { StoredGroup } from '../../../../ts/coordinator/groups/machine/stored-group.js';
import { encodeRecord } from '../../../../ts/coordinator/groups/records/record.js';
import type { GroupOperation, GroupOperations, GroupRequest, GroupResponse } from '../../../../ts/model/groups/group-requests.js';
import type { TopicView } from '../../../../ts/model/security/authorizer.js';
import { FakeGroupCluster } from '../../../support/fake-group-cluster.js';
import { MemoryLog } from './memory-log.js';

const groupId = 'g';
/** Errors that tell a classic member its next step, and may therefore come with a change. */
const instructions: ReadonlySet<string> = new Set(['member-id-required', 'rebalance-in-progress']);

/** A cluster whose regex results can be withheld, as they are just after a failover. */
class SlowCluster extends FakeGroupCluster {
  isResolving = false;

  override matching(regex: string, view?: TopicView): readonly string[] | undefined {
    return this.isResolving ? undefined : super.matching(regex, view);
  }
}

/**
 * One group whose records are encoded into a log, and which can crash after any one of them. That is harsher than the real log,
 * which stores whole batches. A crash loses all responses that have not been sent.
 */
export class LoggedGroup {
  readonly log = new MemoryLog();
  readonly cluster = new SlowCluster();
  readonly settings = { ...groupDefaults, initialRebalanceDelayMs: 0 };
  readonly violations: string[] = [];
  group: Group = newGroup(groupId);
  nowMs = 1_000;
  /** The group crashes when its log has this many records. */
  crashAtCount = Number.POSITIVE_INFINITY;
  crashesCount = 0;
  /**
   * The version of the topic metadata (`cluster.version`) when the group leader last assigned partitions in the classic protocol.
   */
  assignedVersion: number | undefined;
  readonly #waiting = new Map<number, (response: GroupResponse) => void>();
  #lastRequestId = 0;

  constructor() {
    this.cluster.onChange(() => this.apply({ kind: 'cluster-changed' }));
  }

  check(holds: boolean, message: string): void {
    if (!holds) this.violations.push(message);
  }

  send<V extends GroupOperation>(
    operation: V,
    request: Omit<GroupOperations[V]['request'], 'groupId'>,
    done: (response: GroupResponse<V>) => void = () => undefined,
  ): void {
    const requestId = ++this.#lastRequestId;
    const sessionsBefore = this.#sessions();
    this.#waiting.set(requestId, done as (response: GroupResponse) => void);
    const tagged = { operation, groupId, ...request } as unknown as GroupRequest;
    const { records, replies } = this.apply({ kind: 'request', requestId, request: tagged, freshId: `id-${requestId}` });
    const response = replies.find((each) => each.requestId === requestId)?.response;
    if (response?.ok !== false || instructions.has(response.error.error)) return;
    const isUnchanged = records.length === 0 && replies.length === 1 && this.#sessions() === sessionsBefore;
    this.check(isUnchanged, `${operation} failed with ${response.error.error}, but changed the group`);
  }

  #sessions(): string {
    return JSON.stringify([...this.group.sessions]);
  }

  apply(event: GroupEvent): Effects {
    const wallMs = 1_700_000_000_000 + this.nowMs;
    const effects = step(this.group, event, { monotonicMs: this.nowMs, wallMs }, this.settings, this.cluster);
    const { records, replies, producer } = effects;
    const stored = records.slice(0, this.crashAtCount - this.log.records.length).map((each) => encodeRecord(each, wallMs));
    if (producer !== undefined) this.log.verified.add(producer.producerId);
    this.log.append(stored, () => undefined, producer);
    this.log.settle();
    if (this.log.records.length >= this.crashAtCount) {
      this.crash();
      return effects;
    }
    if (producer !== undefined) this.apply({ kind: 'settled', records, isStored: true });
    for (const { requestId, response } of replies) {
      const done = this.#waiting.get(requestId);
      this.check(this.#waiting.delete(requestId), `request ${requestId} got two responses`);
      done?.(response);
    }
    return effects;
  }

  endTransaction(producerId: number, isCommit: boolean): void {
    this.log.mark(producerId, isCommit);
    this.apply({ kind: 'marker', producerId, isCommit });
  }

  /** Like the real timer, it leaves some time between ticks, because a timeout of 0 can be due again at once. */
  advance(ms: number): void {
    const endMs = this.nowMs + ms;
    while (this.nowMs < endMs && this.group.wakeAtMs <= endMs) {
      this.nowMs = Math.min(Math.max(this.nowMs + 20, this.group.wakeAtMs), endMs);
      this.apply({ kind: 'tick' });
    }
    this.nowMs = endMs;
  }

  crash(): void {
    this.crashAtCount = Number.POSITIVE_INFINITY;
    this.crashesCount += 1;
    this.#waiting.clear();
    this.group = restoreGroup(this.#replay(), this.nowMs);
    this.apply({ kind: 'restored' });
  }

  checkReplay(): void {
    const isSame = isDeepStrictEqual(toPlain(this.#replay()), toPlain(this.group.stored));
    this.check(isSame, `the replay differs from the live state, with ${this.log.removedCount} records compacted`);
  }

  #replay(): StoredGroup {
    const { groups, problem } = this.log.replay();
    this.check(problem === undefined, `${problem}`);
    return [...groups][0] ?? newGroup(groupId).stored;
  }
}

/** Everything that a stored group can be asked, including its indexes. */
function toPlain({ metadata, offsets, pending, modern }: StoredGroup): unknown {
  const ofMember = (id: string) => [modern?.members.get(id), modern?.targetOf(id), modern?.currentOf(id)];
  return {
    metadata,
    offsets,
    pending: new Set(pending.records()),
    modern: modern && {
      numbers: [modern.epoch, modern.topicsHash, modern.targetEpoch, modern.assignedAtMs, modern.classicCount, modern.size],
      type: modern.type,
      members: new Map(Array.from(modern.storedMemberIds(), (id) => [id, ofMember(id)])),
      instances: new Map(Array.from(modern.members, ([id, { instanceId }]) => [id, modern.memberIdOf(instanceId)])),
      subscriptions: new Set(modern.subscriptions),
    },
  };
}
