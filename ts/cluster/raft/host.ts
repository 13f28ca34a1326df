import type { Result } from '../../model/result.js';
import type { Failure } from '../../native/failure.js';
import type { ConsensusReady, ConsensusState, LogEntry, LogPosition } from '../../native/raft.js';

/** The metadata log, as implemented by ts/native/raft.ts. Every call blocks until its result is durable. */
export interface MetadataLog {
  state(): ConsensusState;
  snapshot(): LogEntry;
  campaign(): Failure | undefined;
  propose(content: Uint8Array): Result<LogPosition, Failure>;
  step(message: Uint8Array): Failure | undefined;
  tick(): Failure | undefined;
  processReady(): Result<ConsensusReady, Failure>;
  compact(index: number, content: Uint8Array): Failure | undefined;
  writeCommitMarker(): Failure | undefined;
  close(): Failure | undefined;
}

export interface RaftEvents {
  /** Replaces all applied state with a snapshot. */
  replace(content: Uint8Array): void;
  /** Applies the next committed entry, in log order. */
  apply(content: Uint8Array): void;
  /** Sends a Raft message to another node. */
  send(to: number, message: Uint8Array): void;
  /** The journal has failed or the log is invalid, and the node must exit. */
  fail(failure: Failure): void;
}

/**
 * The outcome of a proposal. `lost`: another leader's entry took its index. `unknown`: the journal failed, and the outcome
 * is known only after a restart.
 */
export type ProposalOutcome = 'committed' | 'lost' | 'unknown';

interface Proposal {
  readonly position: LogPosition;
  readonly onOutcome: (onOutcome: ProposalOutcome) => void;
}

/**
 * The journal is compacted when it exceeds four times the snapshot size by this much. native/src/storage/topics.rs uses the
 * same rule.
 */
const journalGrowthMax = 2 ** 20;

/**
 * Drives the Raft consensus engine. This is the only part of the control plane that touches the disk. Runs on the cluster
 * thread and is owned by the Controller. Not reentrant: its callbacks must not call back into it.
 */
export class RaftHost {
  readonly #log: MetadataLog;
  readonly #events: RaftEvents;
  readonly #proposals: Proposal[] = [];
  #applied = 0;
  #hasFailed = false;
  #hasCommitMarker = true;

  constructor(log: MetadataLog, events: RaftEvents) {
    this.#log = log;
    this.#events = events;
  }

  /** Delivers the snapshot and then all entries known to be committed. In a single-node quorum, this node becomes leader. */
  start(isSingleNode: boolean): void {
    const { index, content } = this.#log.snapshot();
    this.#applied = index;
    this.#events.replace(content);
    if (isSingleNode) this.#check(this.#log.campaign());
    this.processReady();
  }

  get isLeader(): boolean {
    return !this.#hasFailed && this.#log.state().isLeader;
  }

  /**
   * Proposes an entry. The next `ready` makes it durable, and a `ready` reports the outcome to the callback. If a failure
   * is returned, nothing was proposed.
   */
  propose(content: Uint8Array, onOutcome: (onOutcome: ProposalOutcome) => void): Failure | undefined {
    const placed = this.#log.propose(content);
    if (!placed.ok) return placed.error;
    this.#proposals.push({ position: placed.value, onOutcome });
    return undefined;
  }

  /** Handles a Raft message from another node. */
  step(message: Uint8Array): void {
    if (this.#hasFailed) return;
    // Ignore a malformed message. Only I/O errors are fatal.
    const failure = this.#log.step(message);
    if (failure?.code === 'io') this.#check(failure);
    this.processReady();
  }

  /** Advances Raft's logical clock by one tick. */
  tick(): void {
    if (this.#hasFailed) return;
    this.#check(this.#log.tick());
    this.processReady();
  }

  processReady(): void {
    if (this.#hasFailed) return;
    const ready = this.#log.processReady();
    if (!ready.ok) {
      this.#fail(ready.error);
      return;
    }
    const { snapshot, committed, outgoing } = ready.value;
    if (committed.length > 0 || snapshot !== undefined) this.#hasCommitMarker = false;
    for (const { to, message } of outgoing) this.#events.send(to, message);
    if (snapshot !== undefined) {
      this.#applied = snapshot.index;
      this.#events.replace(snapshot.content);
      // The snapshot may or may not include the pending proposals, and there is no way to tell.
      for (const { onOutcome } of this.#proposals.splice(0)) onOutcome('unknown');
    }
    for (const entry of committed) this.#commit(entry);
  }

  #commit({ index, quorumEpoch, content }: LogEntry): void {
    this.#applied = index;
    if (content.length > 0) this.#events.apply(content);
    while ((this.#proposals[0]?.position.index ?? Number.POSITIVE_INFINITY) <= index) {
      const proposal = this.#proposals.shift();
      proposal?.onOutcome(
        proposal.position.index === index && proposal.position.quorumEpoch === quorumEpoch ? 'committed' : 'lost',
      );
    }
  }

  /** Whether the journal has grown enough to be compacted. */
  get needsCompaction(): boolean {
    if (this.#hasFailed) return false;
    const { journalSize, snapshotSize, snapshotIndex } = this.#log.state();
    return this.#applied > snapshotIndex && journalSize > journalGrowthMax + 4 * snapshotSize;
  }

  /** Compacts the journal. `content` is a snapshot of the current image. */
  compact(content: Uint8Array): void {
    if (!this.#hasFailed) this.#check(this.#log.compact(this.#applied, content));
  }

  get hasCommitMarker(): boolean {
    return this.#hasCommitMarker;
  }

  /** Writes the journal's commit marker. Called once each time commands pause. */
  writeCommitMarker(): void {
    if (this.#hasFailed || this.#hasCommitMarker) return;
    this.#hasCommitMarker = true;
    this.#check(this.#log.writeCommitMarker());
  }

  close(): void {
    for (const { onOutcome } of this.#proposals.splice(0)) onOutcome('unknown');
    const failure = this.#log.close();
    if (!this.#hasFailed) this.#check(failure);
  }

  #check(failure: Failure | undefined): void {
    if (failure !== undefined) this.#fail(failure);
  }

  #fail(failure: Failure): void {
    if (this.#hasFailed) return;
    this.#hasFailed = true;
    for (const { onOutcome } of this.#proposals.splice(0)) onOutcome('unknown');
    this.#events.fail(failure);
  }
}
