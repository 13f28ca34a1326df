// Decides how many bytes the node may send for a table: its credit.
//
// The node skips replaced values only while it has no credit. Whatever it has sent waits in socket buffers and grows old. On a
// link of 100 KiB/s, a fixed credit of 1 MiB would keep the table 10 s behind. A small one would make a load take many round
// trips.
//
// Credit is therefore granted in rounds, each sized to take 250 ms. Say the client has read a round of 256 KiB, and its last
// message was 320 ms old by then. The next round is 256 * 250 / 320 = 200 KiB. A message that is more than 400 ms old ends a
// round early, and the client may then withdraw credit.

const roundMs = 250;
const lateMs = 400;
const growthMax = 8;
const roundSize = { min: 4 << 10, max: 4 << 20 };
export const firstRoundSize = 256 << 10;

export class TableCredit {
  /** What remains of the current round, at the node or unread. */
  #remaining = firstRoundSize;
  #readSize = 0;

  /** Records a message that has been read. Returns the credit to grant, or to withdraw if it is negative. */
  use(size: number, delayMs: number): number {
    this.#remaining -= size;
    this.#readSize += size;
    if (size === 0 || (this.#remaining > 0 && (delayMs <= lateMs || this.#remaining <= roundSize.min))) return 0;
    const affordable = Math.floor(this.#readSize * Math.min(growthMax, roundMs / Math.max(1, delayMs)));
    // The last message may have exceeded the credit.
    const grant = Math.min(roundSize.max, Math.max(roundSize.min, affordable)) - this.#remaining;
    this.#remaining += grant;
    this.#readSize = 0;
    return grant;
  }
}
