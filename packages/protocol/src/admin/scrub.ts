// The state of the scrub and of repairs, as operators see it.

import type { DroppedFile } from './dropped-records.js';

/** A replica on which damage was found and has not been repaired yet. */
export interface DamagedReplica {
  readonly topic: string;
  readonly partition: number;
  /** The first damaged offset and its file. Absent if the whole replica was set aside at startup. */
  readonly offset?: number;
  readonly file?: string;
  /** What the node is doing about it, or why it cannot. */
  readonly state: string;
}

export interface ScrubProgress {
  /** False for the slow scrub that runs in the background. */
  readonly isRequested: boolean;
  readonly checkedReplicas: number;
  readonly totalReplicas: number;
  readonly checkedBytes: number;
}

export interface ScrubStatus {
  /** Absent unless a scrub is running. */
  readonly progress?: ScrubProgress;
  /** When the last scrub completed, in milliseconds since 1970. */
  readonly completedAt?: number;
  /** Replicas that are being examined or repaired, without those whose repair is stuck. */
  readonly repairingCount: number;
  readonly damagedCount: number;
  /** At most 20 of them. */
  readonly damaged: readonly DamagedReplica[];
  /** Replicas that were repaired or replaced since the node started. */
  readonly repairedCount: number;
  /** The files of dropped records, and at most 20 of them. A node of the previous release reports neither. */
  readonly droppedCount?: number;
  readonly dropped?: readonly DroppedFile[];
}

export interface NodeScrubStatus {
  readonly nodeId: number;
  /** Absent if the node did not respond. */
  readonly status?: ScrubStatus;
}
