import type { ControllerClient } from '../controller/client.js';
import type { RaftHost } from '../raft/host.js';

/**
 * Tracks whether this node has caught up with the controller since it last got in contact with it.
 *
 * A node that was cut off hears from the controller before it has the entries that it missed. Until then it may count itself as the
 * leader of partitions that have moved, and its gateways trust a view that names a controller. Raft's heartbeats do not tell a
 * follower how far it is behind, so the node asks.
 */
export class ControllerContact {
  readonly #raft: RaftHost;
  readonly #client: ControllerClient;
  readonly #onResponse: () => void;
  /** The controller's member ID, and the index that it had applied when it was asked. */
  #reported: { readonly controller: number; readonly index: number } | undefined;
  #isAsking = false;

  constructor(raft: RaftHost, client: ControllerClient, onResponse: () => void) {
    this.#raft = raft;
    this.#client = client;
    this.#onResponse = onResponse;
  }

  get hasCaughtUp(): boolean {
    return this.#reported?.controller === this.#client.controller && this.#reported.index <= this.#raft.appliedIndex;
  }

  /** Called on every tick, and when the links or the quorum have changed. */
  review(): void {
    const { controller } = this.#client;
    if (this.#reported?.controller !== controller) this.#reported = undefined;
    if (controller === 0 || this.#reported !== undefined || this.#isAsking) return;
    this.#isAsking = true;
    this.#client.call('describeQuorum', {}, ({ result, index }) => {
      this.#isAsking = false;
      if (!result.ok) return;
      this.#reported = { controller: this.#client.controller, index };
      this.#onResponse();
    });
  }
}
