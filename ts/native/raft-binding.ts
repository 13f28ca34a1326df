import type { Failure } from './failure.js';

/** What native/src/binding/consensus.rs exports. */
export interface BindingConsensus {
  state(): ConsensusState | null;
  snapshot(): LogEntry | null;
  campaign(): Failure | null;
  propose(content: Uint8Array): LogPosition | Failure;
  step(message: Uint8Array): Failure | null;
  tick(): Failure | null;
  processReady(): ConsensusReady | Failure;
  compact(index: number, content: Uint8Array): Failure | null;
  writeCommitMarker(): Failure | null;
  close(): Failure | null;
}

/** A position in the metadata log. */
export interface LogPosition {
  readonly index: number;
  /** Raft's term. */
  readonly quorumEpoch: number;
}

export interface LogEntry extends LogPosition {
  /** Concatenated metadata records. Empty for the first entry of a new leader. */
  readonly content: Uint8Array;
}

export interface ConsensusReady {
  /** A snapshot sent by the leader. It replaces all state delivered so far and must be applied before `committed`. */
  readonly snapshot?: LogEntry;
  readonly committed: readonly LogEntry[];
  readonly outgoing: readonly { readonly to: number; readonly message: Uint8Array }[];
}

export interface ConsensusState {
  readonly node: number;
  /** The leader's node id, or 0 if no leader is known. */
  readonly leader: number;
  readonly isLeader: boolean;
  readonly quorumEpoch: number;
  readonly lastIndex: number;
  readonly commitIndex: number;
  readonly snapshotIndex: number;
  readonly snapshotSize: number;
  readonly journalSize: number;
}
