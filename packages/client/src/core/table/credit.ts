// Credit for a table.
//
// The node skips replaced values only while it has no credit. Whatever it has sent waits in socket buffers and grows old, so a
// large window would defeat conflation on a slow link, and a small one would make a load take many round trips.
//
// Credit is therefore granted in rounds. The next round starts when all of the previous one has been read, or when a message is
// late. The delay of the last message shows how long the link and the application needed, and the next is sized to take `roundMs`.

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
