import { ok } from '@millrace/common/result';
import type { Image } from '../metadata/image.js';
import { type Decision, type NodeRun, nodeOfRun } from './decision.js';
import { PartitionChanges } from './partition-changes.js';

export interface SetDiskFull extends NodeRun {
  readonly isFull: boolean;
}

/** Records whether a node's disk is full. Its partitions get new epochs, because their roles and routes depend on that. */
export function setDiskFull(image: Image, request: SetDiskFull): Decision<undefined> {
  const { nodeId, isFull } = request;
  const node = nodeOfRun(image, request);
  if (node === undefined || (node.isDiskFull ?? false) === isFull) return ok({ records: [], response: undefined });
  const changes = new PartitionChanges(image);
  changes.changeReplicasOf(new Set([nodeId]), (draft) => draft.touch());
  return ok({ records: [{ type: 'node-disk-changed', nodeId, isFull }, ...changes.records], response: undefined });
}
