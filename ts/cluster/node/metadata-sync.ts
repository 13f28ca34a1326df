// Brings this node's metadata up to date on demand, like a linearizable read in Raft (ReadIndex).
//
// Knowing a controller proves little. A node that was cut off hears from the controller before it has the entries that it missed,
// and a frozen one has not yet noticed any loss. The controller itself may have been replaced. A sync therefore takes three
// steps:
//   1. It asks the controller for its quorum epoch and its applied index.
//   2. It waits until this node has applied that index.
//   3. It asks the voters for their epochs. A later controller needs a majority of them, so if a majority knows no later epoch,
//      nothing beyond that index had been committed when the sync began.

import { failed, ok, type Result } from '@millrace/common/result';
import type { Failure } from '@millrace/protocol/errors';
import type { QuorumDescription } from '../../model/cluster.js';
import { probeCall } from '../controller/client.js';
import type { ControllerResponse } from '../controller/controller.js';
import type { StopCheckerPorts } from './stop-check.js';
import { withDeadline } from './with-deadline.js';

type Ports = Omit<StopCheckerPorts, 'nodeId'>;

const votersWaitMs = 2000;

/** Resolves once this node's gateways have been sent every change that was committed before the call. */
export async function syncMetadata(ports: Ports): Promise<Result<undefined, Failure>> {
  const { result, index } = await new Promise<ControllerResponse<QuorumDescription>>((resolve) =>
    ports.client.call('describeQuorum', {}, resolve),
  );
  if (!result.ok) return result;
  const failure = await new Promise<Failure | undefined>((resolve) => ports.publications.waitUntilApplied(index, resolve));
  if (failure !== undefined) return failed(failure);
  return (await isLatestEpoch(ports, result.value.quorumEpoch)) ? ok(undefined) : failed({ error: 'no-controller' });
}

/** Whether a majority of the voters knows no later epoch. */
function isLatestEpoch({ replica: { raft }, links, clock }: Ports, quorumEpoch: number): Promise<boolean> {
  const voters = raft.members.filter(({ isVoter }) => isVoter);
  let agreeingCount = 0;
  let respondedCount = 0;
  const isMajority = () => agreeingCount > voters.length / 2;
  return new Promise((resolve) => {
    const finish = withDeadline(clock, votersWaitMs, () => resolve(isMajority()));
    const onResponse = (response?: Pick<ControllerResponse, 'quorumEpoch'>) => {
      if (response !== undefined && response.quorumEpoch <= quorumEpoch) agreeingCount += 1;
      if (++respondedCount === voters.length || isMajority()) finish();
    };
    for (const { member } of voters) {
      if (member === raft.state.member) onResponse(raft.state);
      else if (links.toMember(member)?.request(probeCall, {}, onResponse) !== true) onResponse();
    }
  });
}
