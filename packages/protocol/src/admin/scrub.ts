// The state of the scrub and of repairs, as operators see it.

// The files in which a node keeps records that it dropped although they may have been acknowledged (durability.md rule 49).
// native/src/storage/dropped.rs writes them.

/** The folder in the data directory. */
export const droppedFolder = 'dropped';

/** What a file's name says. */
export interface DroppedRange {
  /** The topic's name, or its id where the name is not known. */
  readonly topic: string;
  readonly partition: number;
  /** `truncated`, `replaced` or `journal`; see docs/operating/repair.md. */
  readonly cause: string;
  readonly firstOffset: number;
  readonly lastOffset?: number;
}

export interface DroppedFile extends DroppedRange {
  readonly path: string;
}

const namePattern = /^([0-9a-f]{32})-(\d+)\.([a-z]+)\.-?\d+\.(\d+)(?:-(\d+))?(?:\.\d+)?\.log$/;

/** Returns `undefined` for the name of any other file. */
export function parseDroppedName(name: string): DroppedRange | undefined {
  const [, topic, partition, cause = '', first, last] = namePattern.exec(name) ?? [];
  if (topic === undefined) return undefined;
  return { topic, partition: Number(partition), cause, firstOffset: Number(first), ...(last && { lastOffset: Number(last) }) };
}

export function offsetsText({ firstOffset, lastOffset }: DroppedRange): string {
  return lastOffset === undefined ? `from ${firstOffset}` : `${firstOffset} to ${lastOffset}`;
}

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
