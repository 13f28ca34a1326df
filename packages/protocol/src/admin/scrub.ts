// The files in which a node keeps records that it dropped although they may have been acknowledged (durability.md rule 49).
// native/src/storage/dropped.rs writes them.

import type { DroppedFile } from './generated/api.js';

export type { DamagedReplica, DroppedFile, NodeScrubStatus, ScrubProgress, ScrubStatus } from './generated/api.js';

/** The folder in the data directory. */
export const droppedFolder = 'dropped';

/** What a file's name says. */
export type DroppedRange = Omit<DroppedFile, 'path'>;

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
