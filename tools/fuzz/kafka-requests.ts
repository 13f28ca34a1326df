import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { isDeepStrictEqual } from 'node:util';
import { assert } from '@millrace/common/assert';
import { type Api, isWithin } from '@millrace/protocol/kafka/api';
import { apiOf, apis } from '@millrace/protocol/kafka/apis';
import { CodecError } from '@millrace/protocol/kafka/codec-error';
import { readRequestHeader } from '@millrace/protocol/kafka/frames';
import { Reader } from '@millrace/protocol/kafka/reader';
import { Writer } from '@millrace/protocol/kafka/writer';
import { root } from '#paths';
import type { FuzzTarget } from './fuzzer.ts';
import type { SeededRandom } from './mutations.ts';

// Fuzz target that passes request frames through all the Kafka request decoders. Invalid input must fail with a
// `CodecError`. A valid request must use memory at most proportional to its size, and must survive being encoded and decoded
// again.

/** Maximum fields, elements and characters decoded per input byte. See test/integration/kafka/codec/hostile.test.ts. */
const partsOfByteMax = 24;
const headSize = 4;
const folder = join(root, 'test/fixtures/kafka');

export function kafkaRequests(): FuzzTarget {
  return { seeds: [...recorded(), ...kafkaGenerated()], feed, mutate: withOtherApiVersion };
}

/** Frames recorded from real clients. See test/fixtures/kafka/README.md. */
function recorded(): readonly Uint8Array[] {
  return linesOf<{ readonly frame: string }>('requests.jsonl').map(({ frame }) => fromHex(frame));
}

/** Every request in every version, as encoded by Kafka's own classes. */
function kafkaGenerated(): readonly Uint8Array[] {
  const files = readdirSync(folder).filter((name) => /^\d\d-.*\.jsonl$/.test(name));
  const lines = files.flatMap((name) =>
    linesOf<{ readonly request?: number; readonly header: string; readonly bytes: string }>(name),
  );
  return lines.filter(({ request }) => request !== undefined).map(({ header, bytes }) => fromHex(header + bytes));
}

function linesOf<T>(name: string): readonly T[] {
  const text = readFileSync(join(folder, name), 'utf8');
  return text
    .trim()
    .split('\n')
    .map((line) => JSON.parse(line));
}

function fromHex(digits: string): Uint8Array {
  return new Uint8Array(Buffer.from(digits, 'hex'));
}

/** Changes the API key or version in the header and keeps the other bytes. */
function withOtherApiVersion(input: Uint8Array, random: SeededRandom): Uint8Array {
  if (input.length < headSize) return input;
  const known = apiOf((input[0] as number) * 256 + (input[1] as number));
  const { key, served } = known !== undefined && random.below(4) > 0 ? known : random.pick<Api>(apis);
  const [first, last] = served;
  const result = input.slice();
  result.set([key >> 8, key & 0xff, 0, first + random.below(last - first + 1)]);
  return result;
}

function feed(frame: Uint8Array): string {
  const reader = new Reader(frame);
  const header = decoded(frame, () => readRequestHeader(reader));
  if ('rejection' in header) return `header: ${header.rejection}`;
  const { key, version } = header.value;
  const api = apiOf(key);
  if (api === undefined) return 'no such API';
  if (!isWithin(api.served, version)) return `${api.name}: no such version`;
  const label = `${api.name} request v${version}`;
  const request = decoded(frame, () => api.request.decode(version, reader), label);
  if ('rejection' in request) return `${label}: ${request.rejection}`;
  const parts = partsOf(request.value);
  assert(parts < partsOfByteMax * (frame.length + 10), () => `${label}: decoded ${parts} parts from ${frame.length} bytes`);
  checkRoundTrip(api, version, request.value);
  return `${label}: ${Math.ceil(Math.log2(parts))}`;
}

/** Returns the decoded value, or the error message with its numbers masked. */
function decoded<T>(frame: Uint8Array, decode: () => T, label = ''): { readonly value: T } | { readonly rejection: string } {
  try {
    return { value: decode() };
  } catch (error) {
    if (!(error instanceof CodecError)) throw error;
    assert(error.position <= frame.length, () => `${error.message}: the error position is past the end of the frame`);
    assert(error.message.startsWith(label), () => `"${error.message}" does not start with ${label}`);
    return { rejection: error.message.slice(label.length).replace(/-?\d+/g, 'N') };
  }
}

function partsOf(value: unknown): number {
  if (typeof value === 'string') return value.length;
  if (typeof value !== 'object' || value === null || value instanceof Uint8Array) return 1;
  let parts = 1;
  for (const part of Array.isArray(value) ? value : Object.values(value)) parts += partsOf(part);
  return parts;
}

/** Checks that a decoded request encodes and decodes back to the same value. */
function checkRoundTrip({ name, request }: Api, version: number, value: Readonly<Record<string, unknown>>): void {
  const bytes = encoded(() => written(request, version, value));
  // Each invalid UTF-8 byte became a three-byte replacement character, which can exceed an older version's string length limit.
  if (bytes === undefined) {
    assert(hasReplaced(value), () => `${name} request v${version} decodes a value that it cannot encode`);
    return;
  }
  const again = new Reader(bytes);
  const same = request.decode(version, again);
  assert(again.remaining === 0, () => `${name} request v${version} leaves ${again.remaining} bytes of its own encoding unread`);
  assert(isDeepStrictEqual(same, value), () => `${name} request v${version} does not round-trip`);
}

function written(request: Api['request'], version: number, value: Readonly<Record<string, unknown>>): Uint8Array {
  const writer = new Writer();
  request.encode(version, value, writer);
  return writer.finish().bytes;
}

function encoded(write: () => Uint8Array): Uint8Array | undefined {
  try {
    return write();
  } catch (error) {
    if (!(error instanceof CodecError)) throw error;
    return undefined;
  }
}

function hasReplaced(value: unknown): boolean {
  if (typeof value === 'string') return value.includes('\ufffd');
  return typeof value === 'object' && value !== null && !(value instanceof Uint8Array) && Object.values(value).some(hasReplaced);
}
