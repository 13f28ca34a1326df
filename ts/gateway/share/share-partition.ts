// Serves one partition to one share group, on the partition's leader. docs/internals/share-groups.md explains the mechanism.
//
// It first opens the group's stored state at the coordinator (durable-state.ts), and builds the window of unfinished records
// from it (window.ts). A fetch then reads batches from the log and locks their records (log-reader.ts). An acknowledgement
// changes the window at once, and succeeds when the coordinator has stored that change. Timers expire locks, and end the delays
// of records that were released with one. A rejected record is *archiving* until it is reported in the group's dead-letter
// topic. Records with long delays are *parked* in pages at the coordinator, and return shortly before they are due.
//
// The window is only a working copy. If it can no longer be trusted, the share partition closes, and a new one starts from the
// stored state. For example, a new leader or a reset of the group raises the *state epoch*, and the coordinator then rejects
// this one's writes as `fenced`. An *SDK worker* is a member that uses Millrace's own client. It sends heartbeats here, and
// after a change of leader it can *reclaim* the records that it was working on.

import type { Clock } from '@millrace/common/clock';
import { failed, ok, type Result } from '@millrace/common/result';
import type { Failure } from '@millrace/protocol/errors';
import type { Isolation, Offset } from '@millrace/protocol/offset';
import type { GroupConfig } from '../../model/config/group-config.js';
import type {
  Absence,
  Acknowledgement,
  AcquiredRecords,
  AcquireLimits,
  DeliveredRange,
  KeepAlive,
} from '../../model/groups/share-records.js';
import type { CopyInto, PartitionOffsets } from '../../model/ports.js';
import { visibleEndOf } from '../partitions/isolation.js';
import type { RoutedPartition } from '../partitions/routing.js';
import type { TailFollower, Tails } from '../partitions/tails.js';
import { Alarm } from '../requests/alarm.js';
import type { Deadlines } from '../requests/deadlines.js';
import { SilenceWatch } from '../requests/silence-watch.js';
import { Admissions, type AdmissionsTotal } from './admissions.js';
import type { DeadLetterWriter } from './dead-letters.js';
import { coordinatorFull, DurableState, fenced, type StateStore } from './durable-state.js';
import { LogReader } from './log-reader.js';
import type { QueueEvents } from './queue-events.js';
import { type ArchivingRange, type CountRecords, type ErrorsTotal, InFlightWindow, type Lock, type Skipped } from './window.js';

/** A member's wait for records, which may cover several share partitions. */
export interface Waiter {
  readonly memberId: string;
  /** Ends the wait, which removes it from all its partitions. */
  wake(): void;
}

/**
 * The members that wait for one share partition. New records wake only the one that has waited longest, because it may take
 * them all. Its fetch may have ended meanwhile, so the others are woken a tick later if records are still available.
 */
class Waiters {
  readonly #waiters = new Set<Waiter>();
  readonly #hasRecordsFor: (memberId: string) => boolean;
  readonly #wakeRest: Alarm;

  constructor(deadlines: Deadlines, hasRecordsFor: (memberId: string) => boolean) {
    this.#hasRecordsFor = hasRecordsFor;
    this.#wakeRest = new Alarm(deadlines, () => {
      for (const waiter of [...this.#waiters]) if (hasRecordsFor(waiter.memberId)) waiter.wake();
    });
  }

  get memberIds(): readonly string[] {
    return Array.from(this.#waiters, ({ memberId }) => memberId);
  }

  add(waiter: Waiter): void {
    this.#waiters.add(waiter);
  }

  remove(waiter: Waiter): void {
    this.#waiters.delete(waiter);
  }

  /** Called when records may be available. */
  wakeNext(): void {
    for (const waiter of this.#waiters) {
      if (!this.#hasRecordsFor(waiter.memberId)) continue;
      if (this.#waiters.size > 1 && !this.#wakeRest.isSet) this.#wakeRest.set(0);
      waiter.wake();
      return;
    }
  }

  close(): void {
    this.#wakeRest.cancel();
    for (const waiter of [...this.#waiters]) waiter.wake();
  }
}

export interface SharePartitionPorts {
  readonly store: StateStore;
  readonly tails: Pick<Tails, 'follow' | 'unfollow' | 'ends'>;
  readonly deadlines: Deadlines;
  readonly clock: Clock;
  readonly copy: CopyInto;
  readonly count: CountRecords;
  readonly events: Pick<QueueEvents, 'onSkipped' | 'onFull'>;
  readonly deadLetters: Pick<DeadLetterWriter, 'write'>;
  configOf(groupId: string): GroupConfig;
  onException(fields: Readonly<Record<string, unknown>>, error: unknown): void;
}

/** What the share partitions of one shard use together. */
export interface ShardTotals {
  readonly members: AdmissionsTotal;
  readonly errors: ErrorsTotal;
}

type Done<T> = (result: Result<T, Failure>) => void;

interface Acquirer {
  readonly memberId: string;
  readonly limits: AcquireLimits;
  readonly done: Done<AcquiredRecords | undefined>;
}

/** How often a share partition confirms its state epoch, or closes if no member has used it. */
export const reviewIntervalMs = 10_000;
const retryDelayMs = 500;
const archiveRetryDelayMs = { min: 100, max: 5_000 };
const internal: Failure = { error: 'internal' };
/** An SDK worker repeats its call after this, and can then reclaim its records. */
const notLoaded: Failure = { error: 'coordinator-not-available', message: "the partition's leader is loading the group's state" };

export function notHeld(offset: number): Failure {
  const message = `the member does not hold offset ${offset}: its lock has expired, or the partition has a new leader`;
  return { error: 'invalid-record-state', message };
}

/**
 * One partition as consumed by one share group, for one leader epoch and one state epoch. It connects the in-flight window to
 * the log, the coordinator, the dead-letter topic and the clock. Runs on the thread of the shard that leads the partition.
 */
export class SharePartition implements TailFollower {
  readonly waiters: Waiters;
  /** Why the share partition has closed. Absent if a new one can replace it at once. */
  failure: Failure | undefined;
  readonly #groupId: string;
  readonly #routed: RoutedPartition;
  readonly #ports: SharePartitionPorts;
  readonly #onClosed: () => void;
  readonly #durable: DurableState;
  readonly #reader: LogReader;
  readonly #expiryAlarm: Alarm;
  readonly #reviewAlarm: Alarm;
  readonly #unparkAlarm: Alarm;
  readonly #members: Admissions;
  readonly #errors: ErrorsTotal;
  /** Session timers by member ID, for the members that lose their record locks when their heartbeats stop. */
  readonly #sessions = new Map<string, { readonly watch: SilenceWatch; readonly timeoutMs: number }>();
  /** Members acquire one at a time, because concurrent reads would all return the same batches. */
  readonly #acquirers: Acquirer[] = [];
  /** Absent until the state has been loaded, and after the close. */
  #window: InFlightWindow | undefined;
  #onStarted: (() => void) | undefined;
  #expiryAlarmMs = Number.POSITIVE_INFINITY;
  /** When the alarm for the next parked page rings. Negative infinity while a page is being read. */
  #unparkAlarmMs = Number.POSITIVE_INFINITY;
  #isReading = false;
  /** True from the start of an attempt to write dead letters until the next one may start. */
  #isArchiving = false;
  #isClosed = false;

  constructor(groupId: string, routed: RoutedPartition, ports: SharePartitionPorts, totals: ShardTotals, onClosed: () => void) {
    this.#groupId = groupId;
    this.#routed = routed;
    this.#ports = ports;
    this.#onClosed = onClosed;
    this.#members = new Admissions(totals.members);
    this.#errors = totals.errors;
    this.#durable = new DurableState(ports.store, ports.clock, groupId, routed);
    this.#reader = new LogReader(routed, ports.copy);
    this.waiters = new Waiters(ports.deadlines, (memberId) => this.#hasRecordsFor(memberId));
    this.#expiryAlarm = new Alarm(ports.deadlines, () => this.#expire());
    this.#reviewAlarm = new Alarm(ports.deadlines, () => this.#review());
    this.#unparkAlarm = new Alarm(ports.deadlines, () => this.#unpark());
  }

  get lockedCount(): number {
    return this.#window?.lockedCount ?? 0;
  }

  /** Calls back when the first attempt to load and store the state has ended. */
  start(onStarted: () => void): void {
    this.#onStarted = onStarted;
    if (this.#isClosed) this.#endStart();
    else this.#ports.tails.follow(this.#routed, this);
  }

  #endStart(): void {
    if (this.#onStarted !== undefined) queueMicrotask(this.#onStarted);
    this.#onStarted = undefined;
  }

  onOpened(ends: Result<PartitionOffsets, Failure>): void {
    if (!ends.ok) {
      this.close(ends.error);
      return;
    }
    this.#durable.open(this.#config, this.#ports.clock.wallMs(), (state) => {
      if (this.#isClosed) return;
      if (!state.ok) return this.close(state.error);
      const { clock, count, events } = this.#ports;
      const onSkipped = (skipped: Skipped) => events.onSkipped(this.#groupId, this.#routed, skipped);
      this.#window = new InFlightWindow(state.value, { clock, count, onSkipped, errors: this.#errors });
      this.#watchExpiry(this.#window.nextExpiryMs);
      this.#reviewAlarm.set(reviewIntervalMs);
      this.#admit(this.#members.memberIds);
      this.#archive();
    });
  }

  onTail(): void {
    this.#wakeNext();
  }

  knows(memberId: string): boolean {
    return this.#members.has(memberId);
  }

  /** Whether `acquire` would return records or a failure. Starts to admit the member if it is new. */
  isReadyFor(memberId: string, sessionTimeoutMs?: number): boolean {
    if (!this.#isClosed && this.#members.touch(memberId, sessionTimeoutMs)) this.#admit([memberId]);
    return this.#isClosed || this.#hasRecordsFor(memberId);
  }

  /** The result is `undefined` if no record is available to the member now. */
  acquire(memberId: string, limits: AcquireLimits, done: Acquirer['done']): void {
    if (!this.isReadyFor(memberId, limits.sessionTimeoutMs)) done(ok(undefined));
    else {
      this.#acquirers.push({ memberId, limits, done });
      this.#serveAcquirers();
    }
  }

  /** Succeeds once the outcome is durable. Renewed locks are never durable, so they need no write. */
  acknowledge(memberId: string, acknowledgements: readonly Acknowledgement[], respond: Done<undefined>): void {
    const window = this.#window;
    const canReclaim = acknowledgements.some(({ deliveryCount }) => deliveryCount !== undefined);
    if (window === undefined && canReclaim) {
      respond(failed(this.failure ?? notLoaded));
      return;
    }
    const done: Done<undefined> = (result) =>
      respond(canReclaim && !result.ok && result.error === fenced ? failed(notLoaded) : result);
    const version = window?.version;
    const lock = this.#newLock(memberId, canReclaim);
    const applied = this.#guard('acknowledge', () => {
      const offset = window === undefined ? acknowledgements[0]?.first : window.acknowledge(acknowledgements, lock, this.#config);
      return offset === undefined ? ok(undefined) : failed(notHeld(offset));
    });
    if (!applied.ok) done(applied);
    else if (window?.version !== version || acknowledgements.some(({ isResent }) => isResent)) this.#onChanged(done);
    else done(ok(undefined));
    const postpones = acknowledgements.some(({ delayMs = 0 }) => delayMs > 0);
    this.#watchExpiry(postpones && window !== undefined ? window.nextExpiryMs : lock.endMs);
  }

  /** Returns the records that the worker holds, after it has reclaimed what it can. */
  keepAlive({ memberId, sessionTimeoutMs, ranges }: KeepAlive): Result<readonly DeliveredRange[], Failure> {
    const window = this.#window;
    if (window === undefined) return failed(this.failure ?? notLoaded);
    const lock = this.#newLock(memberId, true);
    for (const range of ranges) window.reclaim(range, lock);
    const held = window.heldBy(memberId);
    if (held.length === 0) return ok(held);
    this.#renewSession(memberId, sessionTimeoutMs);
    this.#watchExpiry(lock.endMs);
    if (this.#members.touch(memberId, sessionTimeoutMs)) this.#admit([memberId]);
    return ok(held);
  }

  /**
   * Makes all of the member's records available to others. See `InFlightWindow.release`. A worker that has lost its connection
   * first gets half of its session timeout to send a heartbeat on another.
   */
  release(memberId: string, done: Done<undefined>, absence?: Absence): void {
    const session = this.#sessions.get(memberId);
    session?.watch.cancel();
    if (absence === 'disconnected' && session !== undefined) {
      const watch = new SilenceWatch(this.#ports.deadlines, session.timeoutMs / 2, () => this.release(memberId, () => undefined));
      this.#sessions.set(memberId, { ...session, watch });
      done(ok(undefined));
      return;
    }
    const isSilent = absence === 'silent';
    this.#sessions.delete(memberId);
    // A worker sends heartbeats only to partitions where it holds records. Silence therefore need not mean that it has gone,
    // and it stays admitted.
    if (!isSilent) this.#members.remove(memberId);
    const version = this.#window?.version;
    const released = this.#guard('release', () => ok(void this.#window?.release(memberId, this.#config, isSilent)));
    if (released.ok && this.#window?.version !== version) this.#onChanged(done);
    else done(released);
  }

  close(failure: Failure | undefined): void {
    if (this.#isClosed) return;
    this.#isClosed = true;
    this.failure = failure;
    this.#window?.close();
    this.#window = undefined;
    for (const { watch } of this.#sessions.values()) watch.cancel();
    this.#sessions.clear();
    this.#members.clear();
    this.#expiryAlarm.cancel();
    this.#reviewAlarm.cancel();
    this.#unparkAlarm.cancel();
    this.#ports.tails.unfollow(this.#routed, this);
    this.#onClosed();
    this.#endStart();
    this.#serveAcquirers();
    this.waiters.close();
  }

  /**
   * Closes this share partition if `change` throws, because the in-flight window may be half changed. It is later reopened from
   * its last stored state.
   */
  #guard<T>(operation: string, change: () => Result<T, Failure>): Result<T, Failure> {
    try {
      return change();
    } catch (error) {
      const { topic, route } = this.#routed;
      this.#ports.onException({ operation, group: this.#groupId, topic: topic.name, partition: route.partition }, error);
      this.#durable.abandon(internal);
      this.close(internal);
      return failed(internal);
    }
  }

  get #config(): GroupConfig {
    return this.#ports.configOf(this.#groupId);
  }

  #isolation(config: GroupConfig): Isolation {
    return this.#window?.hasSdkWorkers === true ? config.workerIsolationLevel : config.shareIsolationLevel;
  }

  #visibleEnd(config: GroupConfig): Offset {
    const ends = this.#ports.tails.ends(this.#routed);
    return ends === undefined ? (0 as Offset) : visibleEndOf(ends, this.#isolation(config));
  }

  #firstAvailable(config = this.#config): Offset | undefined {
    return this.#window?.firstAvailable(this.#visibleEnd(config), config);
  }

  #newLock(memberId: string, isOfSdkWorker: boolean): Lock {
    const endMs = this.#ports.clock.monotonicMs() + this.#config.shareRecordLockDurationMs;
    return { memberId, endMs, isOfSdkWorker };
  }

  #renewSession(memberId: string, timeoutMs: number): void {
    const onExpired = () => this.release(memberId, () => undefined, 'silent');
    this.#sessions.get(memberId)?.watch.cancel();
    if (!this.#isClosed)
      this.#sessions.set(memberId, { watch: new SilenceWatch(this.#ports.deadlines, timeoutMs, onExpired), timeoutMs });
  }

  #hasRecordsFor(memberId: string): boolean {
    return this.#members.isAdmitted(memberId) && this.#firstAvailable() !== undefined;
  }

  /**
   * Lets these members acquire records, once a write has succeeded. The coordinator does not announce that a group was reset.
   * But a reset needs an empty group, so a write for each new member finds that out in time. The first write also makes the
   * start offset durable before any record is delivered.
   */
  #admit(memberIds: readonly string[]): void {
    const admit = this.#members.prepare(memberIds);
    this.#window?.setReclaimMs(this.#members.sessionTimeoutMsMax);
    this.#write((written) => {
      this.#endStart();
      if (written.ok) admit();
    });
  }

  #serveAcquirers(): void {
    while (!this.#isReading) {
      const acquirer = this.#acquirers.shift();
      if (acquirer === undefined) return;
      const config = this.#config;
      const window = this.#window;
      const from = this.#firstAvailable(config);
      if (window !== undefined && from !== undefined) this.#read(acquirer, window, from, config);
      else acquirer.done(this.#nothing());
    }
  }

  #read({ memberId, limits, done }: Acquirer, window: InFlightWindow, from: Offset, config: GroupConfig): void {
    this.#isReading = true;
    const { version } = window;
    const claim = () => {
      if (limits.sessionTimeoutMs !== undefined) this.#renewSession(memberId, limits.sessionTimeoutMs);
      const lock = this.#newLock(memberId, limits.sessionTimeoutMs !== undefined);
      this.#watchExpiry(lock.endMs);
      return { ...limits, lock };
    };
    const read = { ...limits, window, from, end: this.#visibleEnd(config), isolation: this.#isolation(config) };
    this.#reader.acquire({ ...read, rules: config, claim, guard: (change) => this.#guard('acquire', change) }, (result) => {
      // The memory of the batches that were read stays reserved until this callback returns. Continuing afterwards keeps the
      // next read from reserving more on top of it.
      queueMicrotask(() => {
        this.#isReading = false;
        // The read may have finished offsets that have nothing to deliver, such as transaction markers. If it acquired records
        // too, their acknowledgement will store that. Otherwise it is written now. So is a window that is far ahead of the
        // stored one, because deliveries would soon have to wait for that.
        const mustWrite = result.ok && (result.value === undefined || window.isFarAhead);
        if (mustWrite && window.version !== version) this.#write(() => undefined);
        done(this.#isClosed ? this.#nothing() : result);
        this.#serveAcquirers();
        this.#wakeNext();
      });
    });
  }

  #nothing(): Result<undefined, Failure> {
    return this.failure === undefined ? ok(undefined) : failed(this.failure);
  }

  /** A read in progress wakes the next member when it has finished, if it leaves any records. */
  #wakeNext(): void {
    if (!this.#isReading && this.#firstAvailable() !== undefined) this.waiters.wakeNext();
  }

  #onChanged(done: Done<undefined>): void {
    this.#write(done);
    this.#archive();
    this.#wakeNext();
  }

  /**
   * Writes the dead letters of the archiving records, and retries until that succeeds. The state is stored first. Otherwise a
   * new leader could deliver a record that already has a dead letter.
   */
  #archive(delayMs = archiveRetryDelayMs.min): void {
    const ranges = this.#isArchiving ? [] : (this.#window?.archiving ?? []);
    if (ranges.length === 0) return;
    this.#isArchiving = true;
    const retry = () => {
      this.#isArchiving = false;
      this.#archive(Math.min(2 * delayMs, archiveRetryDelayMs.max));
    };
    const retryLater = () => void (this.#isClosed || this.#ports.deadlines.add(delayMs, { onDeadline: retry }));
    this.#write((stored) => {
      if (!stored.ok) return retryLater();
      if (this.#config.deadLetterTopic === undefined) return this.#finishArchiving(ranges, 'skipped');
      const request = { groupId: this.#groupId, source: this.#routed, ranges, isCancelled: () => this.#isClosed };
      this.#ports.deadLetters.write(request, (written) =>
        written.length === 0 ? retryLater() : this.#finishArchiving(written, 'dead-lettered'),
      );
    });
  }

  #finishArchiving(ranges: readonly ArchivingRange[], outcome: 'dead-lettered' | 'skipped'): void {
    this.#isArchiving = false;
    this.#guard('archive', () => ok(this.#window?.finishArchiving(ranges, outcome)));
    this.#onChanged(() => undefined);
  }

  /** Does nothing while there is no window. After a failure, the next write or review includes the change. */
  #write(done: Done<undefined>): void {
    if (this.#window === undefined) return;
    this.#durable.write(this.#window, (written) => {
      if (!written.ok && written.error === fenced) this.close(undefined);
      // A window that cannot be stored would go on growing, so this share partition closes, and the next starts from the last
      // stored state.
      if (!written.ok && written.error === coordinatorFull) this.close(coordinatorFull);
      done(written);
      if (this.#isClosed) return;
      // A write can make records available: to a newly admitted member, from a page that has returned, or because deliveries
      // were as far beyond the stored window as they may be.
      if (written.ok) this.#wakeNext();
      else this.#reviewAlarm.set(retryDelayMs);
      this.#watchPages();
    });
  }

  #watchPages(earliestMs = 0): void {
    const atMs = Math.max(earliestMs, this.#durable.nextUnparkMs);
    if (atMs >= this.#unparkAlarmMs || this.#window?.hasRoomForPage !== true) return;
    this.#unparkAlarmMs = atMs;
    const delayMs = atMs - this.#ports.clock.monotonicMs();
    if (delayMs > 0) this.#unparkAlarm.set(delayMs);
    else this.#unpark();
  }

  #unpark(): void {
    const window = this.#window;
    if (window === undefined) return;
    this.#unparkAlarm.cancel();
    this.#unparkAlarmMs = Number.NEGATIVE_INFINITY;
    this.#durable.unpark(window, (result) => {
      this.#unparkAlarmMs = Number.POSITIVE_INFINITY;
      if (!result.ok && result.error === fenced) this.close(undefined);
      if (!result.ok) return this.#watchPages(this.#ports.clock.monotonicMs() + retryDelayMs);
      this.#watchExpiry(window.nextExpiryMs);
      this.#write(() => undefined);
    });
  }

  #watchExpiry(endMs: number): void {
    if (endMs >= this.#expiryAlarmMs || this.#window === undefined) return;
    this.#expiryAlarmMs = endMs;
    this.#expiryAlarm.set(endMs - this.#ports.clock.monotonicMs());
  }

  #expire(): void {
    const window = this.#window;
    if (window === undefined) return;
    const { version } = window;
    if (!this.#guard('expire', () => ok(window.expire(this.#config))).ok) return;
    this.#expiryAlarmMs = Number.POSITIVE_INFINITY;
    this.#watchExpiry(window.nextExpiryMs);
    if (window.version !== version) this.#onChanged(() => undefined);
    else this.#wakeNext();
  }

  #review(): void {
    for (const memberId of this.waiters.memberIds) this.#members.touch(memberId);
    this.#members.removeIdle();
    this.#window?.setReclaimMs(this.#members.sessionTimeoutMsMax);
    const isStored = this.#window?.version === this.#durable.storedVersion;
    if (this.#members.memberIds.length === 0 && isStored && this.#window?.isIdle === true) {
      this.close(undefined);
      return;
    }
    if (this.#window?.isFull === true) this.#ports.events.onFull(this.#groupId, this.#routed);
    this.#reviewAlarm.set(reviewIntervalMs);
    // This repeats a write that has failed, and wakes members after a change of the group's configs.
    this.#admit(this.#members.memberIds);
  }
}
