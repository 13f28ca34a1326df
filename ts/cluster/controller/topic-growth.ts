import { ok } from '@millrace/common/result';
import type { Decision } from '../commands/decision.js';
import { forgetRegrownTopics, formerReplicationFactors } from '../commands/recover-cluster.js';
import { growTopics, needsGrowth } from '../commands/replication-factor.js';
import type { Image } from '../metadata/image.js';
import type { MetadataReplica } from '../raft/metadata-replica.js';
import type { Controller } from './controller.js';
import { type ControllerSettings, internalReplication } from './settings.js';

/**
 * On the controller, gives internal topics that were created in a small cluster the replicas that a new one would get. After a
 * cluster recovery, it also gives every topic its former replication factor back.
 */
export class TopicGrowth {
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
    this.#wanted = new Map([...internalReplication(settings)].map(([name, { factor }]) => [name, factor]));
  }

  tick(): void {
    const { raft, image } = this.#replica;
    if (!raft.isActiveLeader || this.#isSubmitted || image === this.#reviewedImage) return;
    this.#reviewedImage = image;
    const { defaults, balance } = this.#settings;
    const wantedIn = (current: Image) => new Map([...this.#wanted, ...formerReplicationFactors(current)]);
    if (forgetRegrownTopics(image).length > 0)
      this.#submit((current) => ok({ records: forgetRegrownTopics(current), response: undefined }));
    else if ([...wantedIn(image)].some(([name, factor]) => needsGrowth(image, name, factor)))
      this.#submit((current) => growTopics(current, wantedIn(current), defaults, balance?.limits.throttle));
  }

  #submit(decide: (image: Image) => Decision<unknown>): void {
    this.#isSubmitted = true;
    this.#controller.submit(decide, ({ result }) => {
      this.#isSubmitted = false;
      if (!result.ok) this.#reviewedImage = undefined;
    });
  }
}
