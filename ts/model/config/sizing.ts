// The defaults that depend on the host: `shards` and `memory`, for a node and for `millrace tune`, and those of the log cleaner.

import { dataDirectories } from '../drives.js';
import { type BrokerConfig, brokerSettings } from './broker-config.js';

const MiB = 1 << 20;

/**
 * The memory of one data thread: the least that works, the least that it gets by default, and the most that it gets by default.
 */
export const threadMemory = { min: 32 * MiB, defaultMin: 64 * MiB, defaultMax: 4096 * MiB };

/** An eighth of the available memory, or up to a quarter if the threads need it. The rest is left to the page cache. */
export function defaultMemory(availableSize: number, threadsCount: number): number {
  const needed = Math.min(Math.max(256 * MiB, threadsCount * threadMemory.defaultMin), availableSize / 4);
  return Math.max(Math.min(availableSize / 8, threadsCount * threadMemory.defaultMax), needed, threadMemory.defaultMin);
}

/**
 * Leaves one core for the cluster thread and kernel workers. With several drives no core is set aside, and the count is rounded
 * down to a multiple of the drives, because a drive with more shards would fill sooner. So 8 cores give 7 shards on one drive, 8
 * on two, and 6 on three.
 */
export function defaultShards(coresCount: number, memory = Infinity, drivesCount = 1): number {
  const limit = Math.min(
    drivesCount > 1 ? coresCount : coresCount - 1,
    memory / threadMemory.defaultMin,
    brokerSettings.shards.max,
  );
  return drivesCount * Math.max(1, Math.floor(limit / drivesCount));
}

/** The log cleaner gets one thread and 128 MiB for each drive. */
export function cleanerDefaults({ data }: BrokerConfig) {
  const drivesCount = dataDirectories(data).length;
  return { 'log.cleaner.threads': drivesCount, 'log.cleaner.dedupe.buffer.size': drivesCount * 128 * MiB };
}
