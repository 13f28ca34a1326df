import type { Encoded } from '@millrace/protocol/kafka/writer';
import type { HeldBatches } from '../../model/ports.js';
import type { Net } from '../../native/net.js';
import type { FinishedResponse } from './pipeline.js';

interface Part {
  /** The bytes that the socket has not accepted yet. */
  readonly bytes: Uint8Array;
  /** Whether the part belongs to a response with records. They occupy fetch memory until all of it is sent. */
  readonly holdsFetchMemory: boolean;
  /** Called once the socket has accepted this part, and therefore all earlier ones. */
  readonly onSent?: () => void;
}

/** Up to this size, copying a part is cheaper than passing it by reference. */
const copiedSizeMax = 4096;

/** One connection's responses that are ready but have not yet been fully accepted by its socket. */
export class Outbox {
  #parts: Part[] = [];

  get isEmpty(): boolean {
    return this.#parts.length === 0;
  }

  /** Whether any queued records occupy the shared fetch memory budget. */
  get holdsFetchMemory(): boolean {
    return this.#parts.some((part) => part.holdsFetchMemory);
  }

  add({ encoded, sent }: FinishedResponse): void {
    // Push one at a time, because spreading could exceed the limit on call arguments.
    for (const part of encoded === undefined ? [] : partsOf(encoded)) this.#parts.push(part);
    const last = this.#parts.pop();
    // The response completes with the last queued part. For an empty response, that part belongs to an earlier one.
    if (last === undefined) sent();
    else this.#parts.push({ ...last, onSent: both(last.onSent, sent) });
  }

  /** Queues all parts for the next flush, in order. */
  queue(net: Pick<Net, 'send' | 'sendSpan'>, connection: number): void {
    for (const { bytes } of this.#parts) {
      if (bytes.length > copiedSizeMax) net.sendSpan(connection, bytes);
      else net.send(connection, bytes);
    }
  }

  /** Records that the socket accepted `partsCount` whole parts and `partSize` bytes of the next one. */
  markSent(partsCount: number, partSize: number): void {
    const done = this.#parts.splice(0, partsCount);
    const [partial] = this.#parts;
    if (partial !== undefined && partSize > 0) this.#parts[0] = { ...partial, bytes: partial.bytes.subarray(partSize) };
    for (const { onSent } of done) onSent?.();
  }

  /** Completes all responses, because the socket accepted them or the connection has closed. */
  clear(): void {
    this.markSent(this.#parts.length, 0);
  }
}

function both(first: (() => void) | undefined, second: () => void): () => void {
  if (first === undefined) return second;
  return () => {
    first();
    second();
  };
}

/**
 * The encoder does not copy fetched batches, but leaves *gaps* for them. This returns the encoded bytes and those batches in
 * the order in which they are sent.
 */
function partsOf({ bytes, gaps }: Encoded): Part[] {
  const parts: Uint8Array[] = [];
  let at = 0;
  for (const { position, span } of gaps) {
    if (position > at) parts.push(bytes.subarray(at, position));
    at = position;
    parts.push(...(span as HeldBatches).parts);
  }
  if (at < bytes.length) parts.push(bytes.subarray(at));
  return parts.map((part) => ({ bytes: part, holdsFetchMemory: gaps.length > 0 }));
}
