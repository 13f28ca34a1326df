// Connects the control plane to the native Raft library, which replicates the metadata log. The library does nothing by itself:
// this file feeds it ticks, messages and proposals, and after each one collects the messages to send and the entries to apply.
// Entries are opaque bytes here. metadata-replica.ts decodes them.
//
// A *quorum epoch* is a Raft term. A *member* is one copy of the log, and its ID is what Raft knows a node by. The *journal* is
// the log's file on disk. Its *commit marker* is an empty write that records the previous write as durable, so that recovery can
// tell damage from a torn write.

import type { Result } from '@millrace/common/result';
import type { Failure } from '../../native/failure.js';
import type {
  Consensus,
  ConsensusMember,
  ConsensusReady,
  ConsensusState,
  LogCompaction,
  LogEntry,
  LogPosition,
  MemberChangeKind,
} from '../../native/raft.js';

/** The metadata log, as implemented by ts/native/raft.ts. Only `foundWith` and `close` wait for the disk. */
export type MetadataLog = Omit<Consensus, 'keepCopiesIn' | 'copies' | 'isWriting' | 'beginWrite' | 'awaitWrite' | 'release'>;

export interface RaftEvents {
  /** Replaces all applied state with a snapshot. */
  replace(content: Uint8Array): void;
  /** Applies the next committed entry, in log order. */
  apply(content: Uint8Array): void;
  /** Returns a snapshot of everything applied. */
  takeSnapshot(): Uint8Array;
  /** Sends a Raft message to another member. */
  send(to: number, message: Uint8Array): void;
  /** Entries were applied, or the leader has changed. Unlike the other events, it may call back into the host. */
  onProgress(): void;
  /** A write has ended that leaves the journal without a commit marker. */
  onAppended(): void;
  /** The journal has failed or the log is invalid, and the node must exit. */
  fail(failure: Failure): void;
}

/** The outcome of a proposal. `unknown`: this node stopped leading or its journal failed, and the entry may still commit. */
export type ProposalOutcome = 'committed' | 'unknown';

interface Proposal {
  readonly position: LogPosition;
  readonly onOutcome: (outcome: ProposalOutcome) => void;
}

/**
 * The journal is compacted when it exceeds four times the snapshot size by this much. native/src/storage/topics.rs uses the
 * same rule.
 */
const journalGrowthMax = 2 ** 20;

/**
 * Drives the Raft consensus engine. This is the only part of the control plane that touches the disk, and it never waits
 * for it. Runs on the cluster thread. Every method that changes Raft's state sends the messages that need no sync, applies
 * what has been committed, and starts a journal write unless one is running.
 */
export class RaftHost {
  readonly #log: MetadataLog;
  readonly #events: RaftEvents;
  readonly #proposals: Proposal[] = [];
  #state: ConsensusState;
  #members: readonly ConsensusMember[] = [];
  #voters: readonly number[] = [];
  #applied: LogPosition = { index: 0, quorumEpoch: 0 };
  #isProcessing = false;
  #hasMoreToProcess = false;
  #isStopped = false;
  #isWriting = false;
  /** In the order of their indexes. */
  readonly #durableWaiters: { readonly index: number; readonly callback: () => void }[] = [];

  constructor(log: MetadataLog, events: RaftEvents) {
    this.#log = log;
    this.#events = events;
    this.#state = log.state();
    this.#readMembers();
  }

  /** Delivers the snapshot, and then all entries known to be committed. */
  start(): void {
    this.#restore(this.#log.snapshot());
    this.#process();
  }

  get state(): ConsensusState {
    return this.#state;
  }

  /** The members as of the last applied entry. Their log ends are current only in the result of `progress`. */
  get members(): readonly ConsensusMember[] {
    return this.#members;
  }

  /** The member IDs of the voters among them. */
  get voters(): readonly number[] {
    return this.#voters;
  }

  progress(): readonly ConsensusMember[] {
    return this.#log.members();
  }

  get isStopped(): boolean {
    return this.#isStopped;
  }

  get appliedIndex(): number {
    return this.#applied.index;
  }

  /**
   * Whether this node may decide commands. A new leader may not until it has applied an entry of its own term: entries of
   * its predecessor can still commit before that one, and a decision made without them could contradict them.
   */
  get isActiveLeader(): boolean {
    return !this.#isStopped && this.#state.isLeader && this.#applied.quorumEpoch === this.#state.quorumEpoch;
  }

  /** Whether the log has never held a record, so that this node can found a cluster or join any. */
  get isBlank(): boolean {
    return this.#state.lastIndex <= 1 && this.#state.snapshotSize === 0;
  }

  /** Takes on the member ID that the controller has issued. */
  join(member: number): void {
    if (this.isBlank) this.#applied = { index: 0, quorumEpoch: 0 };
    this.#run(() => this.#log.join(member));
    this.#readMembers();
  }

  /** The snapshot and all entries after it, including those that may not be committed. */
  stored(): readonly LogEntry[] {
    return [this.#log.snapshot(), ...this.#log.entries()];
  }

  /**
   * Replaces the log with that of a new cluster, which has this snapshot and this node as its only member. No write may be
   * running.
   */
  foundWith(content: Uint8Array): void {
    this.#check(this.#log.foundWith(content));
    if (this.#isStopped) return;
    this.#state = this.#log.state();
    this.#readMembers();
    this.start();
  }

  campaign(): void {
    this.#run(() => this.#log.campaign());
  }

  forgetLeader(): void {
    this.#run(() => void this.#log.forgetLeader());
  }

  transferLeadership(member: number): void {
    this.#run(() => void this.#log.transferLeadership(member));
  }

  /** Advances Raft's logical clock by one tick. */
  tick(): void {
    this.#run(() => this.#log.tick());
  }

  /** Proposes an entry. If a failure is returned, nothing was proposed and `onOutcome` is not called. */
  propose(content: Uint8Array, onOutcome: Proposal['onOutcome']): Failure | undefined {
    return this.#track(this.#log.propose(content), onOutcome);
  }

  /** Like `propose`, for a change to the members. */
  proposeChange(kind: MemberChangeKind, member: number, onOutcome: Proposal['onOutcome']): Failure | undefined {
    return this.#track(this.#log.proposeChange(kind, member), onOutcome);
  }

  /** Handles a Raft message from another member. Returns why it was not accepted, if it was not. */
  step(from: number, message: Uint8Array): Failure | undefined {
    if (this.#isStopped) return undefined;
    const failure = this.#log.step(from, message);
    this.#process();
    return failure;
  }

  /** Whether the disk has yet to finish a write. */
  get isWriting(): boolean {
    return this.#isWriting;
  }

  /** Calls back once this node's own journal holds the entries applied so far. The caller bounds the number of callbacks. */
  afterDurable(callback: () => void): void {
    const { index } = this.#applied;
    if (index <= this.#state.durableIndex && this.#durableWaiters.length === 0) callback();
    else this.#durableWaiters.push({ index, callback });
  }

  /** Writes the journal's commit marker, unless another write is running. Called when commands pause. */
  writeCommitMarker(): void {
    if (!this.#isStopped && !this.#isWriting) this.#write(undefined);
  }

  close(): void {
    const wasStopped = this.#isStopped;
    this.stop();
    const failure = this.#log.close();
    if (failure !== undefined && !wasStopped) this.#events.fail(failure);
  }

  #readMembers(): void {
    this.#members = this.#log.members();
    this.#voters = this.#members.filter(({ isVoter }) => isVoter).map(({ member }) => member);
  }

  #run(action: () => Failure | undefined): void {
    if (this.#isStopped) return;
    this.#check(action());
    this.#process();
  }

  #track(placed: Result<LogPosition, Failure>, onOutcome: Proposal['onOutcome']): Failure | undefined {
    if (!placed.ok) return placed.error;
    this.#proposals.push({ position: placed.value, onOutcome });
    this.#process();
    return undefined;
  }

  /** A call from inside an event is deferred until the current round ends, so that entries are applied in order. */
  #process(): void {
    this.#hasMoreToProcess = true;
    if (this.#isProcessing) return;
    this.#isProcessing = true;
    while (this.#hasMoreToProcess && !this.#isStopped) {
      this.#hasMoreToProcess = false;
      const ready = this.#log.processReady();
      if (ready.ok) this.#handle(ready.value);
      else this.#check(ready.error);
    }
    this.#isProcessing = false;
  }

  #handle({ snapshot, committed, outgoing }: ConsensusReady): void {
    const before = this.#state;
    const hasEntries = committed.length > 0 || snapshot !== undefined;
    this.#state = this.#log.state();
    if (hasEntries) this.#readMembers();
    for (const { to, message } of outgoing) this.#events.send(to, message);
    if (snapshot !== undefined) this.#restore(snapshot);
    for (const entry of committed) this.#commit(entry);
    const { isLeader, leader, quorumEpoch } = this.#state;
    if (!isLeader || quorumEpoch !== before.quorumEpoch) this.#abandonProposals();
    this.#writeIfDue();
    while (!this.#isStopped && (this.#durableWaiters[0]?.index ?? Number.POSITIVE_INFINITY) <= this.#state.durableIndex)
      this.#durableWaiters.shift()?.callback();
    if (!this.#isStopped && (hasEntries || leader !== before.leader)) this.#events.onProgress();
  }

  #restore({ index, quorumEpoch, content }: LogEntry): void {
    this.#applied = { index, quorumEpoch };
    this.#events.replace(content);
  }

  #commit({ index, quorumEpoch, content }: LogEntry): void {
    if (this.#isStopped) return;
    this.#applied = { index, quorumEpoch };
    if (content.length > 0) this.#events.apply(content);
    const [first] = this.#proposals;
    if (first?.position.index === index && first.position.quorumEpoch === quorumEpoch)
      this.#proposals.shift()?.onOutcome('committed');
  }

  #abandonProposals(): void {
    for (const { onOutcome } of this.#proposals.splice(0)) onOutcome('unknown');
  }

  #writeIfDue(): void {
    if (this.#isStopped || this.#isWriting) return;
    const { journalSize, snapshotSize, snapshotIndex, hasOutdatedSnapshot, needsWrite } = this.#state;
    const { index } = this.#applied;
    const isLong = journalSize > journalGrowthMax + 4 * snapshotSize;
    if ((hasOutdatedSnapshot || isLong) && index > snapshotIndex) this.#write({ index, content: this.#events.takeSnapshot() });
    else if (needsWrite) this.#write(undefined);
  }

  #write(compaction: LogCompaction | undefined): void {
    const { needsWrite } = this.#state;
    this.#isWriting = true;
    this.#log.write(compaction, (failure) => {
      this.#isWriting = false;
      this.#run(() => failure);
      if (needsWrite && !this.#isStopped) this.#events.onAppended();
    });
  }

  /** Stops applying and proposing, for good. The log stays open until `close`. */
  stop(): void {
    this.#isStopped = true;
    this.#abandonProposals();
  }

  #check(failure: Failure | undefined): void {
    if (failure === undefined || this.#isStopped) return;
    this.stop();
    this.#events.fail(failure);
  }
}
