// Works out how many shards (one per data thread) and how much memory a node uses when `--shards` or `--memory` is not given. The
// defaults follow from the cores and the memory of the host or cgroup. Each depends on the other, so the memory is chosen first,
// for the shards that the cores allow, and the number of shards is then fitted to that memory.

import type { BrokerConfig } from '../../model/config/broker-config.js';
import { defaultMemory, defaultShards, threadMemory } from '../../model/config/sizing.js';
import { dataDirectories } from '../../model/drives.js';
import { availableResources } from '../../native/resources.js';

type Sizes = Pick<BrokerConfig, 'data' | 'shards' | 'memory'>;

const available = availableResources();

/** Each drive needs a shard of its own. */
function shardsFor({ shards, data }: Sizes, coresCount: number, memory: number): number {
  const drivesCount = dataDirectories(data).length;
  return Math.max(shards ?? defaultShards(coresCount, memory, drivesCount), drivesCount);
}

export function memoryOf(config: Sizes, { coresCount, memorySize } = available): number {
  return config.memory ?? defaultMemory(memorySize, shardsFor(config, coresCount, Infinity));
}

export function shardsOf(config: Sizes, resources = available): number {
  return shardsFor(config, resources.coresCount, memoryOf(config, resources));
}

export function insufficientMemoryError(config: Sizes): string | undefined {
  const shards = shardsOf(config);
  const needed = shards * threadMemory.min;
  if (needed <= memoryOf(config)) return undefined;
  const presentMiB = Math.floor(memoryOf(config) / 2 ** 20);
  const origin = config.memory === undefined ? ', the default for its host or cgroup' : '';
  return `${shards} shards need at least --memory ${needed / 2 ** 20}MiB for their rings; raise --memory or lower --shards. The node has ${presentMiB}MiB${origin}`;
}
