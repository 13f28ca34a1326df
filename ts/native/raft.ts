import { assert } from '../model/assert.js';
import type { Result } from '../model/result.js';
import { type Failure, resultOf } from './failure.js';
import type {
  BindingConsensus,
  ConsensusMember,
  ConsensusReady,
  ConsensusState,
  LogEntry,
  LogPosition,
  MemberChangeKind,
} from './generated/addon.js';

export type {
  ConsensusMember,
  ConsensusReady,
  ConsensusState,
  LogEntry,
  LogPosition,
  MemberChangeKind,
} from './generated/addon.js';

/**
 * The metadata log: Raft on top of the metadata journal. Every call blocks until its result is durable. After a disk
 * failure every call fails. The node then exits, and the next start shows which of the last proposals survived.
 *
 * Runs on the thread that opened the data directory, and must be closed before that directory.
 */
export class Consensus {
  readonly #native: BindingConsensus;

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

  /** Durably takes on the member ID that the controller has issued to this node. */
  join(member: number): Failure | undefined {
    return this.#native.join(member) ?? undefined;
  }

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

  /** Persists pending Raft state, then returns the committed entries and outgoing messages that depend on it. */
  processReady(): Result<ConsensusReady, Failure> {
    return resultOf(this.#native.processReady());
  }

  /** Replaces the log up to an already delivered index with records that produce the same metadata image. */
  compact(index: number, content: Uint8Array): Failure | undefined {
    return this.#native.compact(index, content) ?? undefined;
  }

  /** Writes the commit marker for the last append. Call when commands pause. */
  writeCommitMarker(): Failure | undefined {
    return this.#native.writeCommitMarker() ?? undefined;
  }

  close(): Failure | undefined {
    return this.#native.close() ?? undefined;
  }
}
