// Starts and cancels reassignments. partition-rules.ts completes them, in the entry that makes that safe.

import { failed, ok } from '@millrace/common/result';
import {
  type PartitionTarget,
  type ReassignmentRequest,
  type ReassignmentResult,
  replicationFactorOf,
} from '@millrace/protocol/admin/reassignment';
import type { Failure } from '@millrace/protocol/errors';
import { noNode } from '../../model/cluster.js';
import { array, boolean, number, optional, text, typed } from '../../rpc/schema.js';
import type { Image, PartitionImage, TopicImage } from '../metadata/image.js';
import { once } from './command.js';
import type { ClusterDefaults, Decision } from './decision.js';
import { PartitionChanges } from './partition-changes.js';
import { replicasOn } from './place.js';

export const reassignmentCommands = {
  /**
   * Starts or cancels reassignments. It resolves once they are recorded, and not when they have completed. A second copy could
   * restart a reassignment that was cancelled in between.
   */
  reassignPartitions: once(
    typed<ReassignmentRequest>({
      partitions: array(typed({ topic: text, partition: number, replicas: optional(array(number)) })),
      throttle: optional(number),
      allowsReplicationFactorChange: optional(boolean),
    }),
    (image, body, { defaults }) => reassignPartitions(image, body, defaults),
  ),
};

/** Each partition succeeds or fails by itself. A new target replaces that of a reassignment in progress. */
export function reassignPartitions(
  image: Image,
  request: ReassignmentRequest,
  { partitionsMax }: Pick<ClusterDefaults, 'partitionsMax'>,
): Decision<readonly ReassignmentResult[]> {
  const invalid = throttleError(request.throttle);
  if (invalid !== undefined) return failed(invalid);
  const reassigner = new Reassigner(image, request, partitionsMax);
  const response = request.partitions.map((target): ReassignmentResult => {
    const { topic, partition } = target;
    const failure = reassigner.apply(target);
    return failure === undefined ? { topic, partition } : { topic, partition, failure };
  });
  return ok({ records: reassigner.changes.records, response });
}

function throttleError(throttle: number | undefined): Failure | undefined {
  if (throttle === undefined || (Number.isSafeInteger(throttle) && throttle > 0)) return undefined;
  return { error: 'invalid-request', message: `the throttle must be a positive number of bytes per second, not ${throttle}` };
}

class Reassigner {
  readonly changes: PartitionChanges;
  readonly #image: Image;
  readonly #request: ReassignmentRequest;
  readonly #partitionsMax: number;
  /** The replicas that this request has added to each node. */
  readonly #added = new Map<number, number>();

  constructor(image: Image, request: ReassignmentRequest, partitionsMax: number) {
    this.changes = new PartitionChanges(image);
    this.#image = image;
    this.#request = request;
    this.#partitionsMax = partitionsMax;
  }

  apply({ topic: name, partition, replicas }: PartitionTarget): Failure | undefined {
    const topic = this.#image.byName.get(name);
    if (topic === undefined) return { error: 'unknown-topic', message: `Topic '${name}' does not exist.` };
    const id = { topicId: topic.topicId, partition };
    const state = this.changes.stateOf(id);
    if (state === undefined) return { error: 'unknown-partition', message: `Topic '${name}' has no partition ${partition}.` };
    if (replicas === undefined) {
      if (state.reassignment === undefined) return { error: 'no-reassignment-in-progress' };
      const obstacle = this.changes.change(id, (draft) => draft.cancelReassignment());
      const message = `Cannot cancel the reassignment of ${name}-${partition}: ${obstacle}.`;
      return obstacle === undefined ? undefined : { error: 'invalid-assignment', message };
    }
    const added = replicas.filter((nodeId) => !state.replicas.includes(nodeId));
    const factorProblem = this.#factorProblem(topic, state, replicas.length);
    const problem = this.#targetProblem(state, replicas, added) ?? factorProblem;
    if (problem !== undefined) {
      const error = problem === factorProblem ? 'invalid-replication-factor' : 'invalid-assignment';
      return { error, message: `Cannot reassign ${name}-${partition} to [${replicas.join(', ')}]: ${problem}.` };
    }
    for (const nodeId of added) this.#added.set(nodeId, (this.#added.get(nodeId) ?? 0) + 1);
    this.changes.change(id, (draft) => draft.reassign(replicas, this.#request.throttle));
    return undefined;
  }

  #targetProblem({ leader }: PartitionImage, target: readonly number[], added: readonly number[]): string | undefined {
    const { nodes } = this.#image;
    if (target.length === 0) return 'a partition needs at least one replica';
    const unknown = target.find((nodeId) => !nodes.has(nodeId));
    if (unknown !== undefined) return `node ${unknown} is not registered`;
    const repeated = target.find((nodeId, index) => target.indexOf(nodeId) < index);
    if (repeated !== undefined) return `node ${repeated} is listed twice`;
    const isDown = (nodeId: number) => nodes.get(nodeId)?.state !== 'active';
    const leaving = added.find((nodeId) => nodes.get(nodeId)?.departure !== undefined);
    if (leaving !== undefined)
      return `node ${leaving} is leaving the cluster; first run millrace cluster drain ${leaving} --undo`;
    const down = added.find(isDown);
    if (down !== undefined) return `node ${down} is ${nodes.get(down)?.state}, so it cannot copy the partition; start it first`;
    if (leader === noNode) return 'the partition has no leader to copy from; start a node that holds it first';
    if (target.every(isDown)) return 'none of these nodes is running, so the partition would go offline';
    const full = added.find((nodeId) => replicasOn(this.#image, nodeId) + (this.#added.get(nodeId) ?? 0) >= this.#partitionsMax);
    return full === undefined
      ? undefined
      : `node ${full} already has the ${this.#partitionsMax} replicas that partitions-max allows`;
  }

  #factorProblem({ configs }: TopicImage, state: PartitionImage, factor: number): string | undefined {
    const current = replicationFactorOf(state);
    if (factor !== current && this.#request.allowsReplicationFactorChange === false)
      return `the request does not allow the replication factor to change from ${current} to ${factor}`;
    // The built-in default adapts to the replication factor. A value that an operator chose is a promise to producers.
    const promised = Number(configs['min.insync.replicas'] ?? this.#image.topicDefaults['min.insync.replicas']?.value ?? 1);
    if (factor >= current || factor >= promised) return undefined;
    return `min.insync.replicas is ${promised}, which ${factor} replica(s) cannot meet; lower it first`;
  }
}
