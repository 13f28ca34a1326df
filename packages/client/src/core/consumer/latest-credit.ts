// Credit for a subscription to latest values.
//
// The node skips replaced values only while it has no credit. Whatever it has sent waits in socket buffers and grows old, so a
// large window would defeat conflation on a slow link, and a small one would make a snapshot take many round trips.
//
// Credit is therefore granted in rounds. The next round starts when all of the previous one has been read. The delay of the last
// push shows how long the link and the application needed for that round, and the next is sized to take `roundMs`.

const roundMs = 250;
const growthMax = 8;
const sizeMin = 4 * 1024;
const firstRoundSize = 16 * 1024;

export class LatestCredit {
  /** The credit for the subscribe request. */
  readonly initial: number;
  readonly #sizeMax: number;
  /** What remains of the current round, at the node or unread. */
  #remaining: number;
  #readSize = 0;

  /** The subscriptions of a connection share its link, so each starts with a share of the first round. */
  constructor(sizeMax: number, freeSize: number, subscriptionsCount: number) {
    this.#sizeMax = sizeMax;
    this.initial = Math.min(freeSize, Math.max(sizeMin, Math.floor(firstRoundSize / subscriptionsCount)));
    this.#remaining = this.initial;
  }

  /**
   * Records a push that has been read, and returns the credit to grant. Returns `revoke` if the link has become too slow for the
   * credit that the node still has, which only ending the subscription takes back.
   */
  use(size: number, delayMs: number): number | 'revoke' {
    this.#remaining -= size;
    this.#readSize += size;
    if (this.#remaining > 0) return delayMs > 2 * roundMs && this.#remaining > firstRoundSize ? 'revoke' : 0;
    const affordable = Math.floor(this.#readSize * Math.min(growthMax, roundMs / Math.max(1, delayMs)));
    const roundSize = Math.min(this.#sizeMax, Math.max(sizeMin, affordable));
    // The last push may have exceeded the credit.
    const grant = roundSize - this.#remaining;
    this.#remaining = roundSize;
    this.#readSize = 0;
    return grant;
  }
}
