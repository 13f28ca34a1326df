import { ok } from '@millrace/common/result';
import type { PartitionName } from '@millrace/protocol/ids';
import type { Image } from '../metadata/image.js';
import { type Decision, type NodeRun, nodeOfRun } from './decision.js';
import { PartitionChanges } from './partition-changes.js';

export interface FailReplicas extends NodeRun {
  readonly partitions: readonly PartitionName[];
  /** Whether the replicas may lack records that they have acknowledged. */
  readonly isDataLost: boolean;
}

/** Takes a running node's replicas out of service, because their shard or their files have failed. Repeating it changes nothing. */
export function failReplicas(image: Image, request: FailReplicas): Decision<undefined> {
  const { nodeId, isDataLost } = request;
  const changes = new PartitionChanges(image);
  for (const name of nodeOfRun(image, request) === undefined ? [] : request.partitions) {
    if (changes.stateOf(name)?.replicas.includes(nodeId)) changes.change(name, (draft) => draft.fail(nodeId, isDataLost));
  }
  return ok({ records: changes.records, response: undefined });
}
