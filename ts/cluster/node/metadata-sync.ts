// Brings this node's metadata up to date on demand, like a linearizable read in Raft (ReadIndex). See docs/internals/keys.md.
//
// Being in contact with a controller does not make the metadata current. Say this node has applied entry 40, and entry 41 has
// moved a partition to a new leader. After a network fault, the node hears from the controller before it receives entry 41. After
// a freeze, it has not even noticed a gap. And the controller that it knows may have been replaced by one that has committed
// entry 42.
//
// A sync therefore has three steps. The first two run at the same time, so it normally takes one round trip.
//
//   1. Ask the controller for its quorum epoch and its applied index, here 41.
//   2. Ask the voters for their epochs. A later controller needs the votes of a majority. So if a majority knows no later epoch,
//      no later controller had committed anything when the sync began.
//   3. Wait until this node has applied that index.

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
