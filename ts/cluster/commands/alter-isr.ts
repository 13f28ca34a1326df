// The controller command by which a leader shrinks or expands the ISRs of its partitions, like Kafka's AlterPartition. A *run* is
// one life of a node's process, and is identified by its broker epoch.

import { ok } from '@millrace/common/result';
import type { IsrProposal } from '../../model/replication.js';
import { array, count, partitionName, typed } from '../../rpc/schema.js';
import type { Image, PartitionImage } from '../metadata/image.js';
import { hasDuplicates } from '../metadata/partition-state.js';
import { nodeRun, once } from './command.js';
import { type Decision, type NodeRun, nodeOfRun } from './decision.js';
import { PartitionChanges } from './partition-changes.js';

export interface AlterIsr extends NodeRun {
  readonly proposals: readonly IsrProposal[];
}

const proposal = typed<IsrProposal>({ ...partitionName, leaderEpoch: count, partitionEpoch: count, isr: array(typed(nodeRun)) });

// `once`: the command is not resent after a lost response, because the leader repeats its proposals itself.
export const isrCommands = { alterIsr: once(typed<AlterIsr>({ ...nodeRun, proposals: array(proposal) }), alterIsr) };

/**
 * Decides a leader's ISR proposals. One with stale epochs is ignored. Any other raises the partition epoch, even if it is
 * rejected, which tells the leader that it is settled.
 */
export function alterIsr(image: Image, request: AlterIsr): Decision<undefined> {
  const changes = new PartitionChanges(image);
  for (const proposal of nodeOfRun(image, request) === undefined ? [] : request.proposals) {
    const state = changes.stateOf(proposal);
    if (state?.leader !== request.nodeId) continue;
    if (state.leaderEpoch !== proposal.leaderEpoch || state.partitionEpoch !== proposal.partitionEpoch) continue;
    changes.change(proposal, (draft) => {
      draft.touch();
      if (isAcceptable(image, state, proposal)) draft.setIsr(proposal.isr.map(({ nodeId }) => nodeId));
    });
  }
  return ok({ records: changes.records, response: undefined });
}

/**
 * A replica may join only in the run in which it caught up (KIP-903). Otherwise a proposal that was delayed while the node
 * was wiped and restarted would put an empty replica in the ISR.
 */
function isAcceptable(image: Image, { leader, replicas, isr }: PartitionImage, proposal: IsrProposal): boolean {
  const members = proposal.isr.map(({ nodeId }) => nodeId);
  if (!members.includes(leader) || hasDuplicates(members)) return false;
  return proposal.isr.every(
    (member) => isr.includes(member.nodeId) || (replicas.includes(member.nodeId) && nodeOfRun(image, member)?.state === 'active'),
  );
}
