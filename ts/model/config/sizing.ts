// The defaults of `shards` and `memory`, for a node and for `millrace tune`.

import { brokerSettings } from './broker-config.js';

const MiB = 1 << 20;

/**
 * The memory of one data thread: the least that works, the least that it gets by default, and the most that it gets by default.
 */
export const threadMemory = { min: 32 * MiB, defaultMin: 64 * MiB, defaultMax: 256 * MiB };

/** An eighth of the available memory, or up to a quarter if the threads need it. The page cache makes better use of the rest. */
export function defaultMemory(availableSize: number, threadsCount: number): number {
  const needed = Math.min(Math.max(256 * MiB, threadsCount * threadMemory.defaultMin), availableSize / 4);
  const usable = Math.max(2048 * MiB, threadsCount * threadMemory.defaultMax);
  return Math.max(Math.min(availableSize / 8, usable), needed, threadMemory.defaultMin);
}

/** Leaves one core for the cluster thread and kernel workers. */
export function defaultShards(coresCount: number, memory = Infinity): number {
  return Math.max(1, Math.min(coresCount - 1, Math.floor(memory / threadMemory.defaultMin), brokerSettings.shards.max));
}
