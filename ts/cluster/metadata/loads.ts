// Keeps `Image.loads` current: the number of replicas and of preferred leaders on each shard (data thread) of each node. Placing
// a new partition reads these counts instead of scanning every topic. reducer.ts updates them as it applies metadata records. The
// previous image must stay unchanged, so the updates go to a copy.

import type { TopicId } from '@millrace/protocol/ids';
import type { ShardLayout } from '../../model/drives.js';
import { replicaShard, shardsOfTopic } from '../assignments/shard-of.js';
import type { NodeLoad, PartitionImage, TopicImage } from './image.js';

interface MutableLoad {
  readonly layout: ShardLayout;
  readonly replicas: number[];
  readonly leaders: number[];
}

/** Adds a partition's replicas to the loads, or removes them if `sign` is -1. */
type Counter = (partition: number, state: PartitionImage, sign: 1 | -1) => void;

/** Updates a copy of the nodes' loads. Each node's counts are copied on their first write. */
export class LoadsDraft {
  #loads: ReadonlyMap<number, NodeLoad>;
  #copy: Map<number, NodeLoad> | undefined;
  readonly #owned = new Map<number, MutableLoad>();

  constructor(loads: ReadonlyMap<number, NodeLoad>) {
    this.#loads = loads;
  }

  get current(): ReadonlyMap<number, NodeLoad> {
    return this.#loads;
  }

  /** Replicas on a node that is not known yet are skipped. `setLayout` counts them later. */
  counterFor(topicId: TopicId): Counter {
    const shardOf = shardsOfTopic(topicId);
    return (partition, state, sign) => {
      for (const [index, nodeId] of state.replicas.entries()) {
        const load = this.#mutable(nodeId);
        if (load !== undefined) add(load, replicaShard(shardOf, partition, state, load.layout), index === 0, sign);
      }
    };
  }

  /** Counts a node's replicas afresh if the node is new or its shards have changed. */
  setLayout({ nodeId, shardsCount, drives }: ShardLayout, topics: ReadonlyMap<TopicId, TopicImage>): void {
    const layout = { nodeId, shardsCount, drives: drives?.map(({ id, shardsCount }) => ({ id, shardsCount })) };
    if (JSON.stringify(this.#loads.get(nodeId)?.layout) === JSON.stringify(layout)) return;
    // The entry after the last shard counts the replicas on drives that were not opened.
    const zeros = () => new Array<number>(shardsCount + (drives === undefined ? 0 : 1)).fill(0);
    const load = this.#own(nodeId, { layout, replicas: zeros(), leaders: zeros() });
    for (const { topicId, partitions } of topics.values()) {
      const shardOf = shardsOfTopic(topicId);
      for (const [partition, state] of partitions.entries()) {
        if (!state.replicas.includes(nodeId)) continue;
        add(load, replicaShard(shardOf, partition, state, layout), state.replicas[0] === nodeId, 1);
      }
    }
  }

  remove(nodeId: number): void {
    this.#copy ??= new Map(this.#loads);
    this.#copy.delete(nodeId);
    this.#loads = this.#copy;
    this.#owned.delete(nodeId);
  }

  #mutable(nodeId: number): MutableLoad | undefined {
    const load = this.#loads.get(nodeId);
    if (load === undefined) return undefined;
    return this.#owned.get(nodeId) ?? this.#own(nodeId, { ...load, replicas: [...load.replicas], leaders: [...load.leaders] });
  }

  #own(nodeId: number, load: MutableLoad): MutableLoad {
    this.#copy ??= new Map(this.#loads);
    this.#loads = this.#copy.set(nodeId, load);
    this.#owned.set(nodeId, load);
    return load;
  }
}

function add({ replicas, leaders }: MutableLoad, shard: number, isLeader: boolean, sign: number): void {
  replicas[shard] = (replicas[shard] ?? 0) + sign;
  if (isLeader) leaders[shard] = (leaders[shard] ?? 0) + sign;
}
