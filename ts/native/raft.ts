// The TypeScript wrapper of the Raft implementation in Rust, which replicates the cluster's metadata. The journal is the file
// that stores the log. A member is one copy of the log, and the quorum epoch is Raft's term. The caller supplies the time
// (`tick`) and the network (`step`), and gets the committed entries and the messages to send from `processReady`.

import { assert } from '@millrace/common/assert';
import type { Result } from '@millrace/common/result';
import { type Failure, resultOf } from './failure.js';
import type {
  BindingConsensus,
  BindingWakeup,
  ConsensusMember,
  ConsensusReady,
  ConsensusState,
  LogCompaction,
  LogEntry,
  LogPosition,
  MemberChangeKind,
} from './generated/addon.js';
import { watchEvent } from './wakeup.js';

export type {
  ConsensusMember,
  ConsensusReady,
  ConsensusState,
  LogCompaction,
  LogEntry,
  LogPosition,
  MemberChangeKind,
} from './generated/addon.js';

/**
 * The metadata log: Raft on top of the metadata journal. Only `foundWith`, `awaitWrite` and `close` wait for the disk.
 * After a disk failure every call fails. The node then exits, and the next start shows which of the last proposals survived.
 *
 * Runs on the thread that opened the data directory, and must be closed before that directory.
 */
export class Consensus {
  readonly #native: BindingConsensus;
  /** Stays open between writes, because the process may have run out of file descriptors by the next one. */
  #completions: BindingWakeup | undefined;
  #onWritten: ((failure: Failure | undefined) => void) | undefined;

  constructor(native: BindingConsensus) {
    this.#native = native;
  }

  state(): ConsensusState {
    const state = this.#native.state();
    assert(state !== null, 'the metadata log was closed');
    return state;
  }

  /** The stored snapshot. The first calls of `processReady` deliver the entries after it. */
  snapshot(): LogEntry {
    const snapshot = this.#native.snapshot();
    assert(snapshot !== null, 'the metadata log was closed');
    return snapshot;
  }

  /** The stored entries after the snapshot, including those that may not be committed. */
  entries(): readonly LogEntry[] {
    return this.#native.entries();
  }

  /** Atomically replaces the log with that of a new cluster, which has these records and this node as its only member. */
  foundWith(content: Uint8Array): Failure | undefined {
    return this.#native.foundWith(content) ?? undefined;
  }

  /**
   * Withholds this node's vote until it has heard from the other voters, for at most `waitTicks`. Call it when the node starts,
   * because its disk may have lost entries, and it could then help to elect a leader that lacks them.
   */
  guardVotes(waitTicks: number): void {
    this.#native.guardVotes(waitTicks);
  }

  /** Ends the wait of `guardVotes`, because that voter has every committed entry that this node's disk may have lost. */
  addWitness(member: number): void {
    this.#native.addWitness(member);
  }

  /** Call it before the first `processReady`. */
  setElectionTicks(ticks: number): void {
    const failure = this.#native.setElectionTicks(ticks);
    assert(failure === null, () => `cannot set the election timeout: ${failure?.message}`);
  }

  /** Starts an election now. A quorum of one becomes leader immediately. */
  campaign(): Failure | undefined {
    return this.#native.campaign() ?? undefined;
  }

  /** Proposes an entry and returns its position. It is either committed at that index with that quorum epoch, or not at all. */
  propose(content: Uint8Array): Result<LogPosition, Failure> {
    assert(content.length > 0, 'an empty entry is reserved for the first entry of a new leader');
    return resultOf(this.#native.propose(content));
  }

  /** Like `propose`, for a change to the members. It fails with `busy` while another is in flight. */
  proposeChange(kind: MemberChangeKind, member: number): Result<LogPosition, Failure> {
    return resultOf(this.#native.proposeChange(kind, member));
  }

  members(): readonly ConsensusMember[] {
    return this.#native.members();
  }

  /** Takes on the member ID that the controller has issued to this node. */
  join(member: number): Failure | undefined {
    return this.#native.join(member) ?? undefined;
  }

  /** Forgets a leader that is known to be dead. Otherwise this node would ignore vote requests for an election timeout. */
  forgetLeader(): void {
    this.#native.forgetLeader();
  }

  transferLeadership(member: number): void {
    this.#native.transferLeadership(member);
  }

  /** Processes a message from another member. */
  step(from: number, message: Uint8Array): Failure | undefined {
    return this.#native.step(from, message) ?? undefined;
  }

  tick(): Failure | undefined {
    return this.#native.tick() ?? undefined;
  }

  /** Returns the entries that have been committed and the messages that may be sent. */
  processReady(): Result<ConsensusReady, Failure> {
    return resultOf(this.#native.processReady());
  }

  /**
   * Writes all that the journal lacks. If it lacks nothing, this writes a commit marker: an empty write that records the previous
   * one as durable, so that recovery can tell damage from a torn write. Only one write may run at a time. After `done`,
   * `processReady` returns what has waited for it.
   */
  write(compaction: LogCompaction | undefined, done: (failure: Failure | undefined) => void): void {
    const failure = this.beginWrite(compaction);
    if (failure !== undefined) {
      done(failure);
      return;
    }
    this.#onWritten = done;
    this.#completions ??= watchEvent(this.#native.wakeupDescriptor() ?? -1, () => this.#poll());
    this.#poll();
  }

  /**
   * From the next write on, keeps a copy of the log in each of these data directories. A write that is running, which a drive may
   * be holding up, calls back at once, and the next one repeats it.
   */
  keepCopiesIn(directories: readonly string[]): Failure | undefined {
    const failure = this.#native.keepCopiesIn(directories) ?? undefined;
    if (failure !== undefined) return failure;
    this.#completions?.close();
    this.#completions = undefined;
    this.#poll();
    return undefined;
  }

  get isWriting(): boolean {
    return this.#onWritten !== undefined;
  }

  /** The data directories whose copies of the log have not failed. */
  copies(): readonly string[] {
    return this.#native.copies();
  }

  #poll(): void {
    const done = this.#onWritten;
    const outcome = done !== undefined && this.#native.pollWrite();
    if (outcome === false) return;
    this.#onWritten = undefined;
    done?.(outcome === true ? undefined : outcome);
  }

  /** `beginWrite` and `awaitWrite` are the two halves of `write`, for a simulation that decides when the disk responds. */
  beginWrite(compaction: LogCompaction | undefined): Failure | undefined {
    return this.#native.beginWrite(compaction) ?? undefined;
  }

  awaitWrite(): Failure | undefined {
    return this.#native.awaitWrite() ?? undefined;
  }

  /** Closes the log without another write, as a crash does. */
  release(): void {
    this.#native.release();
    this.close();
  }

  /** Writes all that the journal lacks. A `write` that is running does not call back. */
  close(): Failure | undefined {
    this.#onWritten = undefined;
    this.#completions?.close();
    return this.#native.close() ?? undefined;
  }
}
