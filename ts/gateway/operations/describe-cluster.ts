import type { ClusterStatus } from '@millrace/protocol/admin/cluster-status';
import { noNode, type QuorumDescription } from '../../model/cluster.js';
import { clusterStatus } from '../../model/cluster-health.js';
import type { Operations } from './operations.js';

/** The status matters most when the controller is in trouble, so it does not wait for the controller longer than this. */
const quorumWaitMs = 1_000;

export async function describeCluster(operations: Operations): Promise<ClusterStatus> {
  const { routing } = operations;
  const quorum = routing.view.controllerId === noNode ? undefined : await askController(operations);
  return clusterStatus(routing.view, quorum);
}

function askController({ commands, clock }: Operations): Promise<QuorumDescription | undefined> {
  return new Promise((resolve, reject) => {
    const cancel = clock.after(quorumWaitMs, () => resolve(undefined));
    commands
      .describeQuorum()
      .then((result) => resolve(result.ok ? result.value : undefined), reject)
      .finally(cancel);
  });
}
