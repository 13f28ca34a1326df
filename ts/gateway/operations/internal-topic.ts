import type { Result } from '@millrace/common/result';
import type { Failure } from '@millrace/protocol/errors';
import type { TopicRoute } from '../../model/ports.js';
import type { Routing } from '../partitions/routing.js';
import { inRequest } from '../requests/queue.js';

/** A coordinators' topic, which is created when a request first needs it. */
export class InternalTopic {
  readonly #routing: Routing;
  readonly #name: string;
  readonly #createTopic: () => Promise<Result<unknown, Failure>>;
  #creating: Promise<Failure | undefined> | undefined;

  constructor(routing: Routing, name: string, createTopic: () => Promise<Result<unknown, Failure>>) {
    this.#routing = routing;
    this.#name = name;
    this.#createTopic = createTopic;
  }

  /** `undefined` if the topic does not exist yet. */
  get route(): TopicRoute | undefined {
    return this.#routing.topic(this.#name);
  }

  /** Ensures that the topic exists. `done` may be called synchronously. */
  prepare(done: (failure: Failure | undefined) => void): void {
    if (this.route !== undefined) {
      done(undefined);
      return;
    }
    this.#creating ??= this.#create();
    void this.#creating.then(inRequest(done));
  }

  async #create(): Promise<Failure | undefined> {
    const created = await this.#createTopic();
    this.#creating = undefined;
    // `topic-exists` means that another gateway created it first.
    return created.ok || created.error.error === 'topic-exists' ? undefined : created.error;
  }
}
