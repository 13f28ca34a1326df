import { auditTopic, offsetsTopic, transactionsTopic } from '../../model/internal-topics.js';
import { growTopics, needsGrowth } from '../commands/replication-factor.js';
import type { Image } from '../metadata/image.js';
import type { MetadataReplica } from '../raft/metadata-replica.js';
import type { Controller } from './controller.js';
import type { ControllerSettings } from './requests.js';

/** With two replicas and min.insync.replicas=2, either node's failure would stop writes, so one replica grows straight to three. */
const replicationFactorDefault = 3;

/** On the controller, gives internal topics that were created in a small cluster the replicas that a new one would get. */
export class InternalTopicGrowth {
  readonly #replica: MetadataReplica;
  readonly #controller: Controller;
  readonly #settings: ControllerSettings;
  readonly #wanted: ReadonlyMap<string, number>;
  #reviewedImage: Image | undefined;
  #isSubmitted = false;

  constructor(replica: MetadataReplica, controller: Controller, settings: ControllerSettings) {
    this.#replica = replica;
    this.#controller = controller;
    this.#settings = settings;
    this.#wanted = new Map([
      [offsetsTopic, settings.offsetsTopic.replicationFactor ?? replicationFactorDefault],
      [transactionsTopic, settings.transactionsTopic.replicationFactor ?? replicationFactorDefault],
      [auditTopic, settings.auditTopic.replicationFactor ?? replicationFactorDefault],
    ]);
  }

  tick(): void {
    const { raft, image } = this.#replica;
    if (!raft.isActiveLeader || this.#isSubmitted || image === this.#reviewedImage) return;
    this.#reviewedImage = image;
    if (![...this.#wanted].some(([name, factor]) => needsGrowth(image, name, factor))) return;
    this.#isSubmitted = true;
    this.#controller.submit(
      (current) => growTopics(current, this.#wanted, this.#settings.defaults, this.#settings.balance?.limits.throttle),
      ({ result }) => {
        this.#isSubmitted = false;
        if (!result.ok) this.#reviewedImage = undefined;
      },
    );
  }
}
