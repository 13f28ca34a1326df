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
