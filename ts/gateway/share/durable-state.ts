import type { Clock } from '@millrace/common/clock';
import { failed, ok, type Result } from '@millrace/common/result';
import type { Failure } from '@millrace/protocol/errors';
import type { Offset } from '@millrace/protocol/offset';
import type { GroupConfig } from '../../model/config/group-config.js';
import type { GroupRejection } from '../../model/groups/group-requests.js';
import type { SharePartitionKey, ShareState } from '../../model/groups/share-requests.js';
import type { GroupRouting } from '../operations/group-routing.js';
import { isViewCurrent } from '../partitions/leaders.js';
import type { RoutedPartition } from '../partitions/routing.js';
import { findCommonOffset, findStartWithin, type Start } from '../partitions/start.js';
import type { InFlightWindow } from './window.js';

export type StateStore = Pick<GroupRouting, 'forward'>;
type Done<T> = (result: Result<T, Failure>) => void;

/** The failure of a write after the state was reset, deleted, or opened by another leader. */
export const fenced: Failure = {
  error: 'invalid-record-state',
  message: 'the group was reset or the partition has a new leader, so the records may be delivered again',
};

export const coordinatorFull: Failure = {
  error: 'limit-exceeded',
  message: "the group's coordinator has no room for the state of the partition; delete unused groups",
};

/**
 * After a write of more than `rangesMin` ranges, the next one waits in proportion to their number, for up to 100 ms. Otherwise a
 * partition with thousands of postponed records would keep its thread and its coordinator busy with rewriting them.
 */
const pacing = { rangesMin: 2_000, rangesPerMs: 100 };

/**
 * A share partition's state at its group's coordinator. One write is in flight at a time, and carries the whole state. All
 * changes that happen meanwhile share the next one.
 */
export class DurableState {
  readonly #store: StateStore;
  readonly #clock: Pick<Clock, 'after'>;
  readonly #key: SharePartitionKey;
  readonly #routed: RoutedPartition;
  #stateEpoch = 0;
  #storedVersion = 0;
  #isWriting = false;
  #abandonedFor: Failure | undefined;
  /** The callbacks of the next write. */
  #waiting: Done<undefined>[] = [];

  constructor(store: StateStore, clock: Pick<Clock, 'after'>, groupId: string, routed: RoutedPartition) {
    const { topicId, partition } = routed.route;
    this.#store = store;
    this.#clock = clock;
    this.#key = { groupId, topicId, partition };
    this.#routed = routed;
  }

  /** The latest version of the window that is known to be durable. */
  get storedVersion(): number {
    return this.#storedVersion;
  }

  /** Fences all earlier writers, and returns the state to continue from. */
  open(config: GroupConfig, wallMs: number, done: Done<ShareState>): void {
    this.#store.forward('openShareState', { ...this.#key, leaderEpoch: this.#routed.route.leaderEpoch }, (opened) => {
      if (!opened.ok) return done(failed(failureOf(opened.error, this.#key)));
      const { stateEpoch, state } = opened.value;
      this.#stateEpoch = stateEpoch;
      if (state === undefined) findInitialState(this.#routed, config, wallMs, done);
      else truncateToLog(this.#routed, state, done);
    });
  }

  /**
   * Calls back once a write that started after this call has succeeded. If the window has not changed, the coordinator stores
   * nothing, and only confirms that the state epoch is current.
   */
  write(window: InFlightWindow, done: Done<undefined>): void {
    this.#waiting.push(done);
    if (!this.#isWriting) this.#start(window);
  }

  /** Fails the writes that have not started, because the window can no longer be trusted. */
  abandon(failure: Failure): void {
    this.#abandonedFor = failure;
  }

  #start(window: InFlightWindow): void {
    const waiting = this.#waiting;
    this.#waiting = [];
    this.#isWriting = true;
    const { version } = window;
    const state = { ...window.state, leaderEpoch: this.#routed.route.leaderEpoch };
    this.#store.forward('writeShareState', { ...this.#key, stateEpoch: this.#stateEpoch, version, state }, (written) => {
      if (written.ok) this.#storedVersion = version;
      const result = written.ok ? written : failed(writeFailureOf(written.error, this.#key));
      for (const done of waiting) done(result);
      const rangesCount = state.unfinished.length;
      if (rangesCount <= pacing.rangesMin) this.#startNext(window);
      else this.#clock.after(rangesCount / pacing.rangesPerMs, () => this.#startNext(window));
    });
  }

  #startNext(window: InFlightWindow): void {
    this.#isWriting = false;
    if (this.#abandonedFor !== undefined) for (const done of this.#waiting.splice(0)) done(failed(this.#abandonedFor));
    else if (this.#waiting.length > 0) this.#start(window);
  }
}

function findInitialState(routed: RoutedPartition, config: GroupConfig, wallMs: number, done: Done<ShareState>): void {
  const lookup = {
    routed,
    start: configuredStart(config, wallMs),
    isolation: config.shareIsolationLevel,
    checkView: isViewCurrent,
  };
  routed.calls.describe(routed.route.handle, (log) => {
    if (!log.ok) return done(log);
    findStartWithin(lookup, log.value, (start) =>
      done(start.ok ? ok({ nextOffset: start.value.offset, unfinished: [] }) : start),
    );
  });
}

/** Returns a group's start position in a partition for which it has no state, from `share.auto.offset.reset`. */
export function configuredStart({ shareAutoOffsetReset: reset }: GroupConfig, wallMs: number): Start {
  if (reset.kind === 'by_duration') return { at: 'timestamp', timestampMs: Math.max(0, wallMs - reset.durationMs) };
  return { at: reset.kind === 'earliest' ? 'beginning' : 'end' };
}

/** After an unclean election, offsets that the group has finished may belong to other records, which must be delivered. */
function truncateToLog(routed: RoutedPartition, state: ShareState, done: Done<ShareState>): void {
  findCommonOffset(routed, state.nextOffset, state.leaderEpoch ?? routed.route.leaderEpoch, (common) => {
    if (!common.ok) return done(common);
    const nextOffset = common.value;
    const kept = state.unfinished.filter(({ first }) => first < nextOffset);
    const unfinished = kept.map((each) => ({ ...each, last: Math.min(each.last, nextOffset - 1) as Offset }));
    done(ok({ ...state, nextOffset, unfinished }));
  });
}

function writeFailureOf(rejection: GroupRejection, key: SharePartitionKey): Failure {
  return rejection.error === 'fenced-state-epoch' || rejection.error === 'group-id-not-found'
    ? fenced
    : failureOf(rejection, key);
}

function failureOf({ error }: GroupRejection, { groupId }: SharePartitionKey): Failure {
  switch (error) {
    case 'fenced-leader-epoch':
      return { error: 'not-leader' };
    case 'group-id-not-found':
    case 'invalid-group-id':
      return { error: 'group-id-not-found', message: `there is no share group ${groupId.slice(0, 200)}; join it first` };
    case 'policy-violation':
      return coordinatorFull;
    default:
      return { error: 'coordinator-not-available' };
  }
}
