// What a node asks of the controller when it cannot repair a replica in place (durability.md rule 45). `source` is a replica
// that has just verified its whole log.

import { failed, ok } from '@millrace/common/result';
import { count, object, partitionName, type TypeOf } from '../../rpc/schema.js';
import type { Image } from '../metadata/image.js';
import { nodeRun, once } from './command.js';
import { type Decision, nodeOfRun } from './decision.js';
import { PartitionChanges } from './partition-changes.js';
import type { PartitionDraft } from './partition-rules.js';

const repairReplica = object({ ...nodeRun, ...partitionName, source: count });
type RepairReplica = TypeOf<typeof repairReplica>;

export const repairCommands = {
  handOverDamaged: once(repairReplica, handOverDamaged),
  discardDamaged: once(repairReplica, discardDamaged),
};

/** Moves the leadership from the node's damaged replica to the source. */
export function handOverDamaged(image: Image, request: RepairReplica): Decision<undefined> {
  return decide(image, request, (draft) => draft.handOverTo(request.nodeId, request.source));
}

/** Allows the node to delete its damaged replica, which from then on counts as empty. */
export function discardDamaged(image: Image, request: RepairReplica): Decision<undefined> {
  return decide(image, request, (draft) => draft.discard(request.nodeId, request.source));
}

function decide(image: Image, request: RepairReplica, edit: (draft: PartitionDraft) => boolean): Decision<undefined> {
  const changes = new PartitionChanges(image);
  const isReplica = nodeOfRun(image, request) !== undefined && changes.stateOf(request)?.replicas.includes(request.nodeId);
  if (isReplica && changes.change(request, edit)) return ok({ records: changes.records, response: undefined });
  return failed({ error: 'leader-not-available', message: 'the leader or the in-sync replicas have changed' });
}
