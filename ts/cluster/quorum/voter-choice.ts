// An operator's choice of the voters, or of their number. This file checks and records it, and voters.ts carries it out.

import { failed, ok } from '@millrace/common/result';
import { array, boolean, count, object, optional, type TypeOf } from '../../rpc/schema.js';
import type { Decision } from '../commands/decision.js';
import type { VoterChoice } from '../metadata/records/generated/schema.js';
import { nodeOf } from './members.js';
import { isAvailable, nodeIdsOf, type QuorumState, targetVoters } from './voters.js';

export const voterRequest = object({ count: optional(count), nodeIds: optional(array(count)), force: optional(boolean) });

/** Responds with the future voters. */
export function chooseVoters(state: QuorumState, request: TypeOf<typeof voterRequest>): Decision<readonly number[]> {
  const nodeIds = request.nodeIds?.toSorted((a, b) => a - b) ?? [];
  const choice = { count: request.count ?? nodeIds.length, nodeIds };
  const reason =
    (request.count === undefined) === (request.nodeIds === undefined)
      ? 'give either their number or their node IDs'
      : (obstacleTo(state, choice) ?? (request.force ? undefined : rackObstacleTo(state, choice)));
  if (reason !== undefined) return failed({ error: 'invalid-request', message: `cannot change the voters: ${reason}` });
  return ok({ records: [{ type: 'voters-chosen', choice }], response: nodeIdsOf(targetVoters(state, choice)) });
}

function obstacleTo(state: QuorumState, choice: VoterChoice): string | undefined {
  const { count, nodeIds } = choice;
  if (count !== 3 && count !== 5)
    return `their number must be 3 or 5, not ${count}; three voters tolerate the loss of one, and five of two`;
  for (const [index, nodeId] of nodeIds.entries()) {
    const node = state.image.nodes.get(nodeId);
    if (nodeIds[index + 1] === nodeId) return `node ${nodeId} is named twice`;
    if (node === undefined) return `node ${nodeId} is not in the cluster; see millrace cluster status`;
    if (node.departure !== undefined) return `node ${nodeId} is leaving; first run millrace cluster drain ${nodeId} --undo`;
    if (!state.members.some((each) => nodeOf(each.member) === nodeId && isAvailable(state, each)))
      return `node ${nodeId} is not running; start it, or choose another`;
  }
  const target = targetVoters(state, choice);
  if (target.length < count) return `fewer than ${count} nodes can vote; add nodes, or start those that are down`;
  const down = target.filter((each) => !isAvailable(state, each));
  return 2 * down.length > count ? `they would have no majority; first start the nodes ${nodeIdsOf(down)}` : undefined;
}

/** Refuses named voters that depend on one rack, unless the automatic choice would too. */
function rackObstacleTo(state: QuorumState, choice: VoterChoice): string | undefined {
  const majorityRackOf = (nodeIds: readonly number[]) => {
    const racks = nodeIds.map((nodeId) => state.image.nodes.get(nodeId)?.rack);
    return racks.find((rack) => rack !== undefined && 2 * racks.filter((other) => other === rack).length > racks.length);
  };
  const rack = majorityRackOf(choice.nodeIds);
  const spread = nodeIdsOf(targetVoters(state, { ...choice, nodeIds: [] }));
  if (rack === undefined || majorityRackOf(spread) !== undefined) return undefined;
  return `a majority would be in the rack ${rack}, whose loss would stop the controller; choose ${spread}, or add --force`;
}
