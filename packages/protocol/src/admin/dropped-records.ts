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
