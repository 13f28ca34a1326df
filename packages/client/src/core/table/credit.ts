// Flow control for a *table*: a client's copy of the latest value of each key of a topic, to which the node pushes changes. The
// node sends only while it has *credit*, a number of bytes that the client has granted. `TableSubscription` (subscription.ts)
// reports each message that it has read, and sends the node the grant that this file computes.
//
// While the node has no credit, it skips values that newer ones replace. But whatever it has already sent waits in socket buffers
// and grows old. On a network of 100 KiB/s, a fixed credit of 1 MiB would keep the table 10 s behind. A small fixed credit would
// make the initial load of the table take many round trips.
//
// Credit is therefore granted in *rounds*, each sized so that the client can receive and read it in 250 ms. Say the client has
// read a round of 256 KiB, and its last message was 320 ms old by then. The next round is 256 * 250 / 320 = 200 KiB. A message
// that is more than 400 ms old ends a round early. If more credit is left than the next round should have, the client withdraws
// the difference.

const roundMs = 250;
const lateMs = 400;
/** A round is at most this many times as large as what was read in the previous one. */
const growthMax = 8;
const roundSize = { min: 4 << 10, max: 4 << 20 };
export const firstRoundSize = 256 << 10;

export class TableCredit {
  /** The bytes of the current round that the client has not read: credit that the node still has, and messages on their way. */
  #remaining = firstRoundSize;
  #readSize = 0;

  /**
   * Records a message of `size` bytes that was read `delayMs` after the node sent it. Returns the credit to grant, or to withdraw
   * if it is negative.
   */
  use(size: number, delayMs: number): number {
    this.#remaining -= size;
    this.#readSize += size;
    if (size === 0 || (this.#remaining > 0 && (delayMs <= lateMs || this.#remaining <= roundSize.min))) return 0;
    const affordable = Math.floor(this.#readSize * Math.min(growthMax, roundMs / Math.max(1, delayMs)));
    // Brings `#remaining` to the size of the next round. It can be negative here, because the node may overdraw its credit.
    const grant = Math.min(roundSize.max, Math.max(roundSize.min, affordable)) - this.#remaining;
    this.#remaining += grant;
    this.#readSize = 0;
    return grant;
  }
}
