// The steps of a repair that need the controller's consent. When a replica's damage cannot be fixed in place, its node first
// hands the leadership to an intact replica, the `source` (`handOverDamaged`). It then asks to be counted as empty
// (`discardDamaged`), and only after that deletes its log and copies it again (`replace`). ../commands/repair-replica.ts decides
// both requests.

import type { Failure } from '@millrace/protocol/errors';
import type { PartitionName } from '@millrace/protocol/ids';
import type { ControllerClient } from '../controller/client.js';
import type { MetadataPublisher } from '../publisher/publisher.js';
import type { Publications } from './publications.js';
import type { Registration } from './registration.js';

export interface DamagedReplicasPorts {
  readonly client: ControllerClient;
  readonly registration: Registration;
  readonly publisher: MetadataPublisher;
  readonly publications: Publications;
}

/** What repair (ts/broker/repair) needs from the control plane. */
export class DamagedReplicas {
  readonly #ports: DamagedReplicasPorts;

  constructor(ports: DamagedReplicasPorts) {
    this.#ports = ports;
  }

  /** Resolves once the controller has agreed, and this node has published the change. */
  request(
    name: 'handOverDamaged' | 'discardDamaged',
    { topicId, partition }: PartitionName,
    source: number,
  ): Promise<Failure | undefined> {
    const { client, registration, publications } = this.#ports;
    const { nodeId = 0, brokerEpoch = 0 } = registration.node ?? {};
    return new Promise((resolve) => {
      client.call(name, { nodeId, brokerEpoch, topicId, partition, source }, ({ result, index }) =>
        result.ok ? publications.wait(index, undefined, resolve) : resolve(result.error),
      );
    });
  }

  /** Deletes the replica and creates it again, empty. Call it only after `discardDamaged` has succeeded. */
  replace(name: PartitionName): Promise<Failure | undefined> {
    return new Promise((resolve) => this.#ports.publisher.replace(name, resolve));
  }
}
