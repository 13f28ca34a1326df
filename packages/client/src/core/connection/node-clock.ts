// A client's estimate of its node's clock, for deadlines and for measuring how late a message is. `Connection` creates one for
// each WebSocket (a session), and gives it the node's time from the messages that carry one.
//
// Say a message stamped 5000 by the node arrives at local time 120, and one stamped 6000 arrives at 1420. The offsets are -4880
// and -4580, and the lower one is kept. The second message then maps to local time 1120, so it was delayed by 300 ms.

/**
 * Converts a node's timestamps to the local monotonic clock, so that neither wall clock needs to be right. The fastest message so
 * far counts as not delayed, so a delay leaves out the link's own latency. Each session starts a new estimate.
 */
export class NodeClock {
  /** The local monotonic time at which the fastest message arrived, minus the node's time in it. */
  #offsetMs = Number.POSITIVE_INFINITY;

  /** `nodeMs` is the node's time in a message that arrives at `nowMs`. */
  localTimeOf(nodeMs: number, nowMs: number): number {
    this.#offsetMs = Math.min(this.#offsetMs, nowMs - nodeMs);
    return nodeMs + this.#offsetMs;
  }

  /** The node's time at the local monotonic time `nowMs`. Undefined until a message has carried the node's time. */
  nodeTimeAt(nowMs: number): number | undefined {
    return Number.isFinite(this.#offsetMs) ? nowMs - this.#offsetMs : undefined;
  }

  /**
   * Corrects the estimate if the clocks have drifted apart, or the node's was set back. The node read `nodeMs` between the
   * request and its response. If those were at local times 100 and 130, and `nodeMs` is 5000, the offset is from -4900 to -4870.
   */
  noteResponse(nodeMs: number, requestedMs: number, nowMs: number): void {
    this.#offsetMs = Math.min(Math.max(this.#offsetMs, requestedMs - nodeMs), nowMs - nodeMs);
  }
}
