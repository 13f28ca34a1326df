// Changes the cluster's membership at the start of each episode, so that votes and replicas move while its faults are active.
import { setTimeout as sleep } from 'node:timers/promises';
import { adminAt } from './built.mjs';

const attemptsMax = 240;

/** Alternately drains two of five nodes, which takes their votes away, and undoes that, which gives the votes back. */
export class Resizing {
  /** @type {readonly number[]} */
  drained = [];
  #ids;
  #access;

  /** @param {import('./nodes.mjs').Nodes} nodes */
  constructor({ ids, access }) {
    this.#ids = ids;
    this.#access = access;
  }

  /** Resolves with a description once the controller has accepted the change. @param {number} choice */
  async change(choice) {
    const undone = this.drained;
    const rotated = [...this.#ids.slice(choice % this.#ids.length), ...this.#ids];
    this.drained = undone.length > 0 ? [] : rotated.slice(0, 2);
    await Promise.all([
      ...undone.map((id) => this.#request('undoDrain', id)),
      ...this.drained.map((id) => this.#request('drainNode', id)),
    ]);
    return undone.length > 0 ? `undo the drain: nodes ${undone}` : `drain: nodes ${this.drained}`;
  }

  /** Repeats the request while the cluster recovers from the previous episode. @param {'drainNode' | 'undoDrain'} method @param {number} nodeId */
  async #request(method, nodeId) {
    let outcome = '';
    for (let attempt = 0; attempt < attemptsMax; attempt++, await sleep(250)) {
      const admin = adminAt(this.#access.gatewayOf(1 + (attempt % this.#ids.length)));
      outcome = await admin[method]({ node: nodeId }).then(() => '', String);
      if (outcome === '') return;
    }
    throw new Error(`${method} for node ${nodeId} keeps failing: ${outcome}`);
  }
}
