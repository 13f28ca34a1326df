import type { PartitionName } from '@millrace/protocol/ids';
import { noNode } from '../../model/cluster.js';
import type { Image } from '../metadata/image.js';

/**
 * Counts the replicas that keep a node from being ready after its start: those that have not been in sync in this run, although
 * they can be. A rolling restart that waits for readiness then never takes away the only other copy.
 *
 * A partition without a leader, a replica that has failed and one that a reassignment is adding do not count. Once none is
 * left, the count stays 0, so that a later reassignment or a slow moment does not take a serving node out of a load balancer.
 */
export class CatchUp {
  readonly #nodeId: number;
  readonly #hasFailed: (name: PartitionName) => boolean;
  /** Undefined before the first count. */
  #behind: readonly PartitionName[] | undefined;
  #counted: { readonly image: Image; readonly count: number } | undefined;

  constructor(nodeId: number, hasFailed: (name: PartitionName) => boolean) {
    this.#nodeId = nodeId;
    this.#hasFailed = hasFailed;
  }

  /** The image must include this run's registration. */
  count(image: Image): number {
    if (this.#counted?.image === image || this.#counted?.count === 0) return this.#counted.count;
    const nodeId = this.#nodeId;
    const stateOf = ({ topicId, partition }: PartitionName) => image.topics.get(topicId)?.partitions[partition];
    const behind = (this.#behind ?? partitionsOf(image)).filter((name) => {
      const { replicas = [], isr = [], reassignment } = stateOf(name) ?? {};
      return (reassignment?.original ?? replicas).includes(nodeId) && !isr.includes(nodeId);
    });
    const count = behind.filter((name) => {
      const { leader = noNode, failed = [] } = stateOf(name) ?? {};
      return leader !== noNode && !failed.includes(nodeId) && !this.#hasFailed(name);
    }).length;
    this.#behind = count === 0 ? [] : behind;
    this.#counted = { image, count };
    return count;
  }
}

function partitionsOf({ topics }: Image): readonly PartitionName[] {
  return [...topics.values()].flatMap(({ topicId, partitions }) => partitions.map((_, partition) => ({ topicId, partition })));
}
