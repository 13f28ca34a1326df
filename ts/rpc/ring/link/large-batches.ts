// The side channel between a gateway, which serves client connections, and a shard, which stores partitions. Their messages
// normally go through rings, which are queues of a fixed size in shared memory. Batches and replies that do not fit go by message
// port instead. A handle is the shard's number for a partition.

import type { AbortedTransaction, Acks, AppendCondition } from '../../../model/ports.js';

/** The part of a message channel that the link needs: Node's `MessagePort`, or two queues in a test. */
export interface LinkPort<Out, In> {
  send(message: Out, transfer: readonly ArrayBuffer[]): void;
  receive(callback: (message: In) => void): void;
}

/**
 * A batch too large for any ring, sent to the shard by message port. Its acknowledgement comes through the ring that carries all
 * of the shard's replies.
 */
export interface LargeAppend {
  readonly handle: number;
  readonly requestId: number;
  readonly batch: Uint8Array;
  readonly acks: Acks;
  readonly condition?: AppendCondition | undefined;
}

/** A reply sent by message port, because it is too large for the reply ring or lists aborted transactions. */
export interface LargeRead {
  readonly kind: number;
  readonly requestId: number;
  /** The header words, laid out as in a ring reply. */
  readonly words: Float64Array;
  /** Present in a reply of the kind `bytes`. */
  readonly bytes?: Uint8Array;
  readonly aborted?: readonly AbortedTransaction[] | undefined;
  /** The index of the pooled reply buffer that holds the bytes. Absent for a dedicated buffer. */
  readonly memory?: number;
}

export type GatewayPort = LinkPort<LargeAppend, LargeRead>;
export type ShardLinkPort = LinkPort<LargeRead, LargeAppend>;

/** In-flight oversize appends: at most one per partition, within a shared memory budget (durability.md rule 19). */
export class LargeBatches {
  readonly #port: GatewayPort;
  readonly #sizeMax: number;
  readonly #setPaused: (isPaused: boolean) => void;
  readonly #sizes = new Map<number, number>();
  #size = 0;

  /** `setPaused` reports whether any oversize batch is in flight, because other writers of the ring must not overtake it. */
  constructor(port: GatewayPort, sizeMax: number, setPaused: (isPaused: boolean) => void) {
    this.#port = port;
    this.#sizeMax = sizeMax;
    this.#setPaused = setPaused;
  }

  isInFlight(handle: number): boolean {
    return this.#sizes.has(handle);
  }

  /**
   * A batch larger than the whole budget is accepted when no other is in flight, or it could never be sent. A topic's size limit
   * cannot be set above the budget, so such a batch exceeds it only slightly.
   */
  hasCapacity(size: number): boolean {
    return this.#size === 0 || this.#size + size <= this.#sizeMax;
  }

  /** Sends a copy of the batch, so the caller may reuse its memory. */
  send(handle: number, requestId: number, batch: Uint8Array, acks: Acks = 'all', condition?: AppendCondition): void {
    const copy = new Uint8Array(batch);
    if (this.#sizes.size === 0) this.#setPaused(true);
    this.#sizes.set(handle, copy.length);
    this.#size += copy.length;
    this.#port.send({ handle, requestId, batch: copy, acks, condition }, [copy.buffer]);
  }

  completed(handle: number): void {
    this.#size -= this.#sizes.get(handle) ?? 0;
    if (this.#sizes.delete(handle) && this.#sizes.size === 0) this.#setPaused(false);
  }

  onRead(callback: (read: LargeRead) => void): void {
    this.#port.receive(callback);
  }
}
