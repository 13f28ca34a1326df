import { assert } from '../model/assert.js';
import type { Result } from '../model/result.js';
import { type Failure, resultOf } from './failure.js';
import type { BindingConsensus, ConsensusReady, ConsensusState, LogEntry, LogPosition } from './generated/addon.js';

export type { ConsensusReady, ConsensusState, LogEntry, LogPosition } from './generated/addon.js';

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

  /** Starts an election now. A quorum of one becomes leader immediately. */
  campaign(): Failure | undefined {
    return this.#native.campaign() ?? undefined;
  }

  /** Proposes an entry and returns its position. It is either committed at that index with that quorum epoch, or not at all. */
  propose(content: Uint8Array): Result<LogPosition, Failure> {
    assert(content.length > 0, 'an empty entry is reserved for the first entry of a new leader');
    return resultOf(this.#native.propose(content));
  }

  /** Processes a message from another node. */
  step(message: Uint8Array): Failure | undefined {
    return this.#native.step(message) ?? undefined;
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
