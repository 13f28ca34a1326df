import type { FileLocation, HeldBatches, HeldChunk } from '../../model/ports.js';
import type { Encoded, Span } from '../../wire/kafka/writer.js';
import type { Fetch } from '../operations/fetch.js';
import type { RereadChunks } from '../operations/fetch-types.js';
import type { RoutedPartition } from '../routing.js';
import type { FinishedResponse } from './pipeline.js';

/** Records that are not copied into the encoded response. They go to the socket directly from where they are stored. */
interface HeldSpan extends Span {
  readonly chunks: readonly HeldChunk[];
  /**
   * Re-reads the whole span after one of its chunks was evicted from memory. Passes `undefined` if the batches no longer
   * exist.
   */
  readonly reread: (done: (reread: RereadChunks | undefined) => void) => void;
}

export function spanOf(fetch: Fetch, routed: RoutedPartition, batches: HeldBatches): HeldSpan {
  const { size, chunks } = batches;
  return { size, chunks, reread: (done) => fetch.reread(routed, batches, done) };
}

interface Part {
  readonly chunk: HeldChunk;
  /** Offset of the first unsent byte in `chunk`. */
  readonly from: number;
  /** Absent if the part is encoded response bytes and not records. */
  readonly span?: HeldSpan;
  /** Offset of `chunk` within its span. */
  readonly spanFrom: number;
  /** Called once the socket has accepted this part, and therefore all earlier ones. */
  readonly onSent: (() => void) | undefined;
}

/** Receives the parts of responses, in order, for writing to a socket. */
export interface PartSink {
  /** Copies the bytes into the send buffer. */
  send(bytes: Uint8Array): void;
  /** Like `send`, but for record data, whose copying is counted in the metrics. */
  sendRecords(bytes: Uint8Array): void;
  sendSpan(bytes: Uint8Array): void;
  sendFile(place: FileLocation, size: number): void;
}

/** Up to this size, copying a part is cheaper than passing it by reference. */
const copiedSizeMax = 4096;

/** One connection's responses that are ready but have not yet been fully accepted by its socket. */
export class Outbox {
  #parts: Part[] = [];
  /** The number of parts that the last `queue` call passed to the sink. */
  #queuedCount = 0;

  get isEmpty(): boolean {
    return this.#parts.length === 0;
  }

  /** Whether any queued records occupy the shared fetch memory budget. */
  get holdsFetchMemory(): boolean {
    return this.#parts.some(({ chunk, span }) => span !== undefined && chunk.isOwn);
  }

  /** Adds the chunks that must stay leased during `queue` and the flush that follows it. */
  addChunks(chunks: HeldChunk[]): void {
    for (const { chunk, span } of this.#parts) if (span !== undefined) chunks.push(chunk);
  }

  add({ encoded, sent }: FinishedResponse): void {
    // Push one at a time, because spreading could exceed the limit on call arguments.
    for (const part of encoded === undefined ? [] : partsOf(encoded)) this.#parts.push(part);
    const last = this.#parts.pop();
    // The response completes with the last queued part. For an empty response, that part belongs to an earlier one.
    if (last === undefined) sent();
    else this.#parts.push({ ...last, onSent: both(last.onSent, sent) });
  }

  /**
   * Passes all parts to the sink in order. Stops and returns false at a part that was evicted from memory; `restore` reads
   * it again.
   */
  queue(sink: PartSink): boolean {
    this.#queuedCount = 0;
    for (const { chunk, from, span } of this.#parts) {
      const { location } = chunk;
      if (location !== undefined) {
        sink.sendFile({ ...location, position: location.position + from }, chunk.size - from);
        this.#queuedCount += 1;
        continue;
      }
      const bytes = chunk.bytes()?.subarray(from);
      if (bytes === undefined) return false;
      if (bytes.length > copiedSizeMax) sink.sendSpan(bytes);
      else if (span === undefined) sink.send(bytes);
      else sink.sendRecords(bytes);
      this.#queuedCount += 1;
    }
    return true;
  }

  /** Records that the socket accepted everything from the last `queue` call. */
  markAllSent(): void {
    this.markSent(this.#queuedCount, 0);
  }

  /** Whether the last `queue` call passed more than `partsCount` parts. */
  hasMoreThan(partsCount: number): boolean {
    return this.#queuedCount > partsCount;
  }

  /** Records that the socket accepted `partsCount` whole parts and `partSize` bytes of the next one. */
  markSent(partsCount: number, partSize: number): void {
    const done = this.#parts.splice(0, partsCount);
    const [partial] = this.#parts;
    if (partial !== undefined && partSize > 0) this.#parts[0] = { ...partial, from: partial.from + partSize };
    for (const { onSent } of done) onSent?.();
  }

  /**
   * Re-reads the span of the first part. `done` receives true if it can be queued again, and false if the response cannot
   * be completed.
   */
  restore(done: (isRestored: boolean) => void): void {
    const part = this.#parts[0];
    const { span } = part ?? {};
    if (part === undefined || span === undefined) {
      done(true);
      return;
    }
    span.reread((result) => {
      // The connection may have closed during the read.
      if (this.#parts[0] === part && result !== undefined) this.#replace(span, part.spanFrom + part.from, result);
      else result?.release();
      done(result !== undefined);
    });
  }

  /** Replaces the rest of a span, from byte `at`, with re-read chunks. Their boundaries may differ from the original ones. */
  #replace(span: HeldSpan, at: number, { chunks, release }: RereadChunks): void {
    const end = this.#parts.findIndex((part) => part.span !== span);
    const count = end < 0 ? this.#parts.length : end;
    const onSent = this.#parts[count - 1]?.onSent;
    const parts: Part[] = [];
    addSpan(parts, span, chunks);
    const remaining = parts.filter(({ chunk, spanFrom }) => spanFrom + chunk.size > at);
    const [first, last] = [remaining[0], remaining.at(-1)];
    if (first !== undefined) remaining[0] = { ...first, from: Math.max(0, at - first.spanFrom) };
    if (last !== undefined)
      remaining[remaining.length - 1] = {
        ...(remaining.at(-1) as Part),
        onSent: onSent === undefined ? release : both(onSent, release),
      };
    for (const { chunk } of this.#parts.splice(0, count, ...remaining)) chunk.release?.();
  }

  /** Discards everything after the connection has closed. */
  drop(): void {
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

function encodedChunk(bytes: Uint8Array): HeldChunk {
  return { size: bytes.length, isOwn: true, bytes: () => bytes };
}

function encodedPart(bytes: Uint8Array): Part {
  return { chunk: encodedChunk(bytes), from: 0, spanFrom: 0, onSent: undefined };
}

function partsOf({ bytes, gaps }: Encoded): Part[] {
  const parts: Part[] = [];
  let at = 0;
  for (const { position, span } of gaps) {
    if (position > at) parts.push(encodedPart(bytes.subarray(at, position)));
    at = position;
    addSpan(parts, span as HeldSpan, (span as HeldSpan).chunks);
  }
  if (at < bytes.length) parts.push(encodedPart(bytes.subarray(at)));
  return parts;
}

function addSpan(parts: Part[], span: HeldSpan, chunks: readonly HeldChunk[]): void {
  let spanFrom = 0;
  for (const chunk of chunks) {
    parts.push({ chunk, from: 0, span, spanFrom, onSent: undefined });
    spanFrom += chunk.size;
  }
}
