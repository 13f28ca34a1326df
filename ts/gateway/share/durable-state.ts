// Stores the progress of one share group in one partition at the group's coordinator, so that the next leader can continue from
// it. That progress is the *window*: the first offset that was never delivered, and the unfinished ranges below it. A record
// that is released with a delay is *postponed*. Many long delays would fill the window, so such records are *parked*: moved
// into *pages* of 250 that the coordinator stores separately. A page is *unparked*, returned to the window, shortly before it
// is due.
//
// Two leaders may both believe that they lead the partition. Say the old one has state epoch 3. The new one opens the state,
// which raises the epoch to 4. The coordinator now rejects the old leader's writes, so its acknowledgements fail, and no record
// is accepted twice. See "What survives a failover" in docs/internals/share-groups.md.

import type { Clock } from '@millrace/common/clock';
import { firstIndex } from '@millrace/common/collections';
import { failed, ok, type Result } from '@millrace/common/result';
import type { Failure } from '@millrace/protocol/errors';
import type { Offset } from '@millrace/protocol/offset';
import type { GroupConfig } from '../../model/config/group-config.js';
import type { GroupRejection } from '../../model/groups/group-requests.js';
import { countOf } from '../../model/groups/share-records.js';
import {
  type PageSummary,
  type ParkedPage,
  pageLimits,
  type SharePartitionKey,
  type ShareState,
  summaryOf,
} from '../../model/groups/share-requests.js';
import type { TopicRoute } from '../../model/ports.js';
import type { GroupRouting } from '../operations/group-routing.js';
import { isViewCurrent } from '../partitions/leaders.js';
import type { RoutedPartition } from '../partitions/routing.js';
import { findCommonOffset, findStartWithin, type Start } from '../partitions/start.js';
import { type InFlightWindow, parking, unfinishedMax, unstoredMax } from './window.js';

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

/** A parked page that the coordinator has. Its times are monotonic. */
interface StoredPage {
  readonly id: number;
  readonly parkedMs: number;
  readonly dueMs: number;
}

/**
 * A share partition's state at its group's coordinator. One write is in flight at a time, and carries the whole state. All
 * changes that happen meanwhile share the next one. Parked pages are added and deleted by the write that changes the state.
 */
export class DurableState {
  readonly #store: StateStore;
  readonly #clock: Clock;
  readonly #key: SharePartitionKey;
  readonly #routed: RoutedPartition;
  #stateEpoch = 0;
  #storedVersion = 0;
  #isWriting = false;
  #abandonedFor: Failure | undefined;
  /** The callbacks of the next write. */
  #waiting: Done<undefined>[] = [];
  /** The page that is due first is at the end. */
  readonly #pages: StoredPage[] = [];
  #nextPageId = 1;
  /** The changes to pages that every write repeats until one has succeeded. */
  #parked: readonly (ParkedPage & { readonly parkedMs: number })[] = [];
  #unparkedIds: readonly number[] = [];

  constructor(store: StateStore, clock: Clock, groupId: string, routed: RoutedPartition) {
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

  /** When `unpark` should be called next, on the monotonic clock. */
  get nextUnparkMs(): number {
    return (this.#pages.at(-1)?.dueMs ?? Number.POSITIVE_INFINITY) - parking.leadMs;
  }

  /** Fences all earlier writers, and returns the state to continue from. */
  open(config: GroupConfig, wallMs: number, done: Done<ShareState>): void {
    this.#store.forward('openShareState', { ...this.#key, leaderEpoch: this.#routed.route.leaderEpoch }, (opened) => {
      if (!opened.ok) return done(failed(failureOf(opened.error, this.#key)));
      const { stateEpoch, state, pages } = opened.value;
      this.#stateEpoch = stateEpoch;
      for (const page of pages) this.#addPage(page, this.#clock.monotonicMs() - Math.max(0, this.#clock.wallMs() - page[1]));
      if (state === undefined) findInitialState(this.#routed, config, wallMs, done);
      else if (state.reclaimMs === undefined) truncateToLog(this.#routed, state, done);
      else truncateToLog(this.#routed, withUnstored(state), done);
    });
  }

  /** Reads the page that is due first, and returns its records to the window. Only one call may be in progress. */
  unpark(window: InFlightWindow, done: Done<undefined>): void {
    const page = this.#pages.at(-1) as StoredPage;
    this.#store.forward('readSharePage', { ...this.#key, stateEpoch: this.#stateEpoch, id: page.id }, (read) => {
      if (!read.ok) return done(failed(writeFailureOf(read.error, this.#key)));
      truncateToLog(this.#routed, read.value, (state) => {
        if (!state.ok) return done(state);
        this.#pages.splice(this.#pages.lastIndexOf(page), 1);
        this.#unparkedIds = [...this.#unparkedIds, page.id];
        window.unpark(state.value, page.parkedMs);
        done(ok(undefined));
      });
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
    if (this.#parked.length === 0) this.#park(window);
    const { version } = window;
    const state = { ...window.state, leaderEpoch: this.#routed.route.leaderEpoch };
    const unparkedIds = this.#unparkedIds;
    const pages = { parked: this.#parked.map(({ id, state }) => ({ id, state })), unparkedIds };
    this.#store.forward(
      'writeShareState',
      { ...this.#key, stateEpoch: this.#stateEpoch, version, state, ...pages },
      (written) => {
        if (written.ok) {
          this.#storedVersion = version;
          window.onStored(version, state.nextOffset);
          this.#unparkedIds = this.#unparkedIds.slice(unparkedIds.length);
          // This write carried as many pages as one can, so more records may wait to be parked. Its callbacks move to the next
          // write, which makes sure that there is one.
          if (this.#parked.length === pageLimits.perWriteMax) this.#waiting.push(...waiting.splice(0));
          for (const page of this.#parked) this.#addPage(summaryOf(page), page.parkedMs);
          this.#parked = [];
        }
        const result = written.ok ? written : failed(writeFailureOf(written.error, this.#key));
        for (const done of waiting) done(result);
        const rangesCount = state.unfinished.length;
        if (rangesCount <= pacing.rangesMin) this.#startNext(window);
        else this.#clock.after(rangesCount / pacing.rangesPerMs, () => this.#startNext(window));
      },
    );
  }

  #park(window: InFlightWindow): void {
    if (this.#pages.length + pageLimits.perWriteMax > pageLimits.perPartitionMax) return;
    const { leaderEpoch } = this.#routed.route;
    const pages = window.park();
    // The pages' delays count from this time. It is read after `park` has computed them, so that no record is due too early.
    const parkedMs = this.#clock.monotonicMs();
    this.#parked = pages.map((state) => ({ id: this.#nextPageId++, state: { ...state, leaderEpoch }, parkedMs }));
  }

  #addPage([id, , delayMs]: PageSummary, parkedMs: number): void {
    const dueMs = parkedMs + delayMs;
    this.#pages.splice(
      firstIndex(this.#pages, (page) => page.dueMs < dueMs),
      0,
      { id, parkedMs, dueMs },
    );
    this.#nextPageId = Math.max(this.#nextPageId, id + 1);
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
    start: configuredStart(config, routed.topic, wallMs),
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
export function configuredStart(
  { shareAutoOffsetReset: reset }: GroupConfig,
  topic: TopicRoute | undefined,
  wallMs: number,
): Start {
  if (reset === undefined) return { at: topic?.kind === 'jobs' ? 'beginning' : 'end' };
  if (reset.kind === 'by_duration') return { at: 'timestamp', timestampMs: Math.max(0, wallMs - reset.durationMs) };
  return { at: reset.kind === 'earliest' ? 'beginning' : 'end' };
}

/**
 * Adds the records that the former leader may have delivered since its last write. A state has `reclaimMs` if members may still
 * claim such records as theirs. The leader then stayed within `unstoredMax` of the stored `nextOffset`: if that is 16, offsets
 * 16 to 2,015 are added as unfinished.
 */
function withUnstored(state: ShareState): ShareState {
  const { nextOffset, unfinished } = state;
  // Leaders that follow each other without finishing anything must not let the state grow without limit.
  const count = Math.min(unstoredMax, unfinishedMax + unstoredMax - countOf(unfinished));
  if (count <= 0) return state;
  const unstored = { first: nextOffset, last: (nextOffset + count - 1) as Offset, deliveryCount: 0 };
  return { ...state, nextOffset: (nextOffset + count) as Offset, unfinished: [...unfinished, unstored] };
}

/** After an unclean election, offsets that the group has finished may belong to other records, which must be delivered. */
function truncateToLog(routed: RoutedPartition, state: ShareState, done: Done<ShareState>): void {
  findCommonOffset(routed, state.nextOffset, state.leaderEpoch ?? routed.route.leaderEpoch, (common) => {
    if (!common.ok) return done(common);
    routed.calls.describe(routed.route.handle, (log) => {
      if (!log.ok) return done(log);
      const nextOffset = Math.min(common.value, log.value.logEnd) as Offset;
      const kept = state.unfinished.filter(({ first }) => first < nextOffset);
      const unfinished = kept.map((each) => ({ ...each, last: Math.min(each.last, nextOffset - 1) as Offset }));
      done(ok({ ...state, nextOffset, unfinished }));
    });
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
