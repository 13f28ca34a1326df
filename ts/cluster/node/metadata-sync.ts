// Brings this node's metadata up to date on demand, like a linearizable read in Raft (ReadIndex).
//
// Knowing a controller proves little. A node that was cut off hears from the controller before it has the entries that it missed,
// and a frozen one has not yet noticed any loss. The controller itself may have been replaced. A sync therefore needs three
// things, and asks for the first two at once:
//   1. The controller's quorum epoch and its applied index.
//   2. The voters' epochs. A later controller needs a majority of them, so if a majority knows no later epoch, nothing beyond that
//      index had been committed when the sync began.
//   3. This node must apply that index.

import { failed, ok, type Result } from '@millrace/common/result';
import type { Failure } from '@millrace/protocol/errors';
import { probeCall } from '../controller/client.js';
import type { ControllerResponse } from '../controller/controller.js';
import type { StopCheckerPorts } from './stop-check.js';
import { withDeadline } from './with-deadline.js';

type Ports = Omit<StopCheckerPorts, 'nodeId'>;

const votersWaitMs = 2000;

/** Resolves once this node's gateways have been sent every change that was committed before the call. */
export async function syncMetadata(ports: Ports): Promise<Result<undefined, Failure>> {
  const { client, publications } = ports;
  const epochs = new VoterEpochs(ports);
  const { result, index, quorumEpoch } = await new Promise<ControllerResponse>((resolve) =>
    client.call('readIndex', {}, resolve),
  );
  if (!result.ok) return result;
  const failure = await new Promise<Failure | undefined>((resolve) => publications.waitUntilApplied(index, resolve));
  if (failure !== undefined) return failed(failure);
  return (await epochs.isLatest(quorumEpoch)) ? ok(undefined) : failed({ error: 'no-controller' });
}

/** The epochs that the voters have reported since this object was created. */
class VoterEpochs {
  readonly #ports: Ports;
  /** By member. */
  readonly #epochs = new Map<number, number>();
  #waitingCount = 0;
  #onResponse: () => void = () => undefined;

  constructor(ports: Ports) {
    const { replica, links } = ports;
    this.#ports = ports;
    for (const member of this.#voters) {
      const onResponse = (response?: Pick<ControllerResponse, 'quorumEpoch'>) => {
        if (response !== undefined) this.#epochs.set(member, response.quorumEpoch);
        this.#waitingCount -= 1;
        this.#onResponse();
      };
      this.#waitingCount += 1;
      if (member === replica.raft.state.member) onResponse(replica.raft.state);
      else if (links.toMember(member)?.request(probeCall, {}, onResponse) !== true) onResponse();
    }
  }

  get #voters(): readonly number[] {
    return this.#ports.replica.raft.voters;
  }

  /** Whether a majority of the present voters knows no later epoch. They may differ from those that were asked. */
  async isLatest(quorumEpoch: number): Promise<boolean> {
    const voters = this.#voters;
    const agrees = (member: number) => (this.#epochs.get(member) ?? Number.POSITIVE_INFINITY) <= quorumEpoch;
    const isMajority = () => voters.filter(agrees).length > voters.length / 2;
    const isDecided = () => this.#waitingCount === 0 || isMajority();
    if (isDecided()) return isMajority();
    return new Promise((resolve) => {
      const finish = withDeadline(this.#ports.clock, votersWaitMs, () => resolve(isMajority()));
      this.#onResponse = () => isDecided() && finish();
    });
  }
}
