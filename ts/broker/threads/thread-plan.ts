import type { BrokerConfig } from '../../model/config/broker-config.js';
import { defaultMemory, defaultShards, threadMemory } from '../../model/config/sizing.js';
import { dataDirectories } from '../../model/drives.js';
import { availableResources } from '../../native/resources.js';

/** The numbers of the gateways and shards that one thread hosts. */
export interface ThreadPlan {
  readonly gateways: readonly number[];
  readonly shards: readonly number[];
}

/**
 * Gives every data thread one gateway and one shard. A batch that arrives on its partition's thread stays there, and any
 * other batch crosses threads once. On two cores a single data thread measured best, because a second one
 * only competes with the clients.
 */
export function planThreads(shardsCount: number): readonly ThreadPlan[] {
  return Array.from({ length: shardsCount }, (_, number) => ({ gateways: [number], shards: [number] }));
}

type Sizes = Pick<BrokerConfig, 'data' | 'shards' | 'memory'>;

const available = availableResources();

/** Each drive needs a shard of its own. */
function shardsFor({ shards, data }: Sizes, coresCount: number, memory: number): number {
  return Math.max(shards ?? defaultShards(coresCount, memory), dataDirectories(data).length);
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
