import { assert } from '@millrace/common/assert';
import { failed, ok, type Result } from '@millrace/common/result';
import protobuf from 'protobufjs/minimal.js';
import { isOffset } from '../offset.js';
import { type ClientMessage, type FetchResponse, millrace, type Push, type ServerMessage } from './generated/messages.js';

// The only entry point to the generated protobuf code. Decoding never throws. The protocol requires 64-bit numbers to be
// below 2^53, so a larger one is reported as an error and never rounded.

/** `number-too-large` means that a 64-bit number is not a safe integer. `malformed` covers all other invalid input. */
export type MessageProblem = 'malformed' | 'number-too-large';

/** A message to encode. Omitted fields take their defaults, and the oneof member that is present is the one sent. */
export type Draft<T> = T extends Uint8Array
  ? Uint8Array
  : T extends readonly (infer Item)[]
    ? readonly Draft<Item>[]
    : T extends object
      ? { readonly [Key in keyof T]?: Draft<T[Key]> | undefined }
      : T;

const { v1 } = millrace;

class NumberTooLarge extends Error {}

const twoPow32 = 2 ** 32;

class ExactReader extends protobuf.Reader {}

// protobufjs either rounds a uint64 or returns a Long, and its type declarations say Long. The method is therefore replaced
// on the prototype instead of being overridden.
Object.defineProperty(ExactReader.prototype, 'uint64', { value: readExactUint64 });

function readExactUint64(this: protobuf.Reader): number {
  let value = 0;
  for (let scale = 1, index = 0; index < 10; index++, scale *= 128) {
    if (this.pos >= this.len) throw new RangeError('truncated');
    const byte = this.buf[this.pos++] ?? 0;
    // Above 2^53 the sum is rounded, but never back into the safe range, so the check below is reliable.
    value += (byte & 0x7f) * scale;
    if (byte < 0x80) {
      if (!Number.isSafeInteger(value)) throw new NumberTooLarge();
      return value;
    }
  }
  throw new RangeError('varint is longer than 10 bytes');
}

class ExactWriter extends protobuf.Writer {
  override uint64(value: number): protobuf.Writer {
    assert(isOffset(value), () => `cannot encode ${value} as a uint64: it is not a non-negative safe integer`);
    return super.uint64(value);
  }

  /** Replaces unpaired surrogates, as TextEncoder does. protobufjs would write invalid UTF-8, which closes the connection. */
  override string(value: string): protobuf.Writer {
    return super.string(value.replace(/\p{Surrogate}/gu, '\ufffd'));
  }
}

/** V8 hashes a string of more than 16,383 characters by its length alone, so a set of many such strings takes quadratic time. */
export const longStrings = { lengthMin: 16_384, countMax: 16 } as const;

const importFieldsSizeMax = 1024;
const elementSize = 256;
const lengthDelimited = 2;

class LimitExceeded extends Error {}

/** A message is decoded before it is authorized, and its size says little about its cost: 8 MiB can hold four million objects. */
class ClientReader extends ExactReader {
  readonly #elementsMax: number;
  #elementsCount = 0;
  #longStringsCount = 0;

  constructor(bytes: Uint8Array, elementsMax: number) {
    super(bytes);
    this.#elementsMax = elementsMax;
  }

  get elementsCount(): number {
    return Math.floor(this.#elementsCount);
  }

  /** Counts each field. A message, string or bytes field is one element. A number is a quarter, because it allocates nothing. */
  override tag(): number {
    const tag = super.tag();
    this.#count((tag & 7) === lengthDelimited ? 1 : 1 / 4);
    return tag;
  }

  /** Counts each byte of a packed list as one element, because an item can be as small as one byte. */
  override uint32s(array?: number[]): number[] {
    this.#count(this.#nextSize());
    return super.uint32s(array);
  }

  override stringVerify(): string {
    this.#count(this.#nextSize() / elementSize);
    const text = super.stringVerify();
    if (text.length >= longStrings.lengthMin && ++this.#longStringsCount > longStrings.countMax) throw new LimitExceeded();
    return text;
  }

  #nextSize(): number {
    const { pos } = this;
    const size = this.uint32();
    if (size > this.len - this.pos) throw new RangeError('truncated');
    this.pos = pos;
    return size;
  }

  #count(count: number): void {
    this.#elementsCount += count;
    if (this.elementsCount > this.#elementsMax) throw new LimitExceeded();
  }
}

function problemOf(error: unknown): MessageProblem {
  return error instanceof NumberTooLarge ? 'number-too-large' : 'malformed';
}

export type DecodedClientMessage = Result<ClientMessage, MessageProblem | 'limit-exceeded'> & { readonly elementsCount: number };

/** Bytes fields are views on `bytes`. If this version does not know the message's body type, `body` is undefined. */
export function decodeClientMessage(bytes: Uint8Array, elementsMax = Number.POSITIVE_INFINITY): DecodedClientMessage {
  const reader = new ClientReader(bytes, elementsMax);
  try {
    return { ok: true, value: v1.ClientMessage.decode(reader), elementsCount: reader.elementsCount };
  } catch (error) {
    return {
      ok: false,
      error: error instanceof LimitExceeded ? 'limit-exceeded' : problemOf(error),
      elementsCount: reader.elementsCount,
    };
  }
}

/** Bytes fields are views on `bytes`. If this version does not know the message's body type, `body` is undefined. */
export function decodeServerMessage(bytes: Uint8Array): Result<ServerMessage, MessageProblem> {
  try {
    return ok(v1.ServerMessage.decode(new ExactReader(bytes)));
  } catch (error) {
    return failed(problemOf(error));
  }
}

export function encodeClientMessage(message: Draft<ClientMessage>): Uint8Array {
  const writer = new ExactWriter();
  const importSize = 'importBatches' in message ? (message.importBatches?.batches?.length ?? 0) : 0;
  // Growing the buffer and trimming it would copy an import's batches two more times.
  if (importSize > 0) writer.buf = new Uint8Array(importSize + importFieldsSizeMax);
  return v1.ClientMessage.encode(message, writer).finish(importSize > 0);
}

export function encodeServerMessage(message: Draft<ServerMessage>): Uint8Array {
  return v1.ServerMessage.encode(message, new ExactWriter()).finish();
}

/**
 * Encodes the response to a request. Protobuf allows any field order, so the request id is written first, which avoids
 * copying `reply` to add it.
 */
export function encodeReply(requestId: number, reply: Draft<ServerMessage>): Uint8Array {
  return v1.ServerMessage.encode(reply, replyHead(requestId)).finish();
}

function replyHead(requestId: number): protobuf.Writer {
  return new ExactWriter().uint32(requestIdTag).uint32(requestId);
}

const requestIdTag = 1 << 3;

// Tags of length-delimited fields (wire type 2).
const pushTag = (25 << 3) | 2;
const fetchTag = (23 << 3) | 2;
const batchesTag = (15 << 3) | 2;

/**
 * Encodes the part of a push message that precedes the batch bytes. `batches` is the last field, so this prefix followed by
 * exactly `batchesSize` bytes of batches forms one ServerMessage. `push` must not contain batches itself.
 */
export function pushFrame(push: Draft<Push>, batchesSize: number): Uint8Array {
  const fields = v1.Push.encode(push, new ExactWriter()).finish();
  return frame(new ExactWriter(), pushTag, fields, batchesSize);
}

/** Like `pushFrame`, for a fetch response. If `batchesSize` is 0, the result is already a complete message. */
export function fetchReplyFrame(requestId: number, reply: Draft<FetchResponse>, batchesSize: number): Uint8Array {
  const fields = v1.FetchResponse.encode(reply, new ExactWriter()).finish();
  return frame(replyHead(requestId), fetchTag, fields, batchesSize);
}

function frame(writer: protobuf.Writer, tag: number, fields: Uint8Array, batchesSize: number): Uint8Array {
  assert(
    Number.isInteger(batchesSize) && batchesSize >= 0 && batchesSize < twoPow32,
    () => `invalid batches size ${batchesSize}`,
  );
  const prefix = batchesSize === 0 ? new Uint8Array(0) : new ExactWriter().uint32(batchesTag).uint32(batchesSize).finish();
  writer.uint32(tag).uint32(fields.length + prefix.length + batchesSize);
  const head = writer.finish();
  const bytes = new Uint8Array(head.length + fields.length + prefix.length);
  bytes.set(head);
  bytes.set(fields, head.length);
  bytes.set(prefix, head.length + fields.length);
  return bytes;
}
