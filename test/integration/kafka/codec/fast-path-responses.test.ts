import { existsSync, readFileSync } from 'node:fs';
import type { Api } from '@millrace/protocol/kafka/api';
import type { Decoded, Encodable, Fields } from '@millrace/protocol/kafka/field';
import { encodeRequest, encodeResponse, readRequestHeader } from '@millrace/protocol/kafka/frames';
import { Reader } from '@millrace/protocol/kafka/reader';
import { produce } from '@millrace/protocol/kafka/schema/00-produce';
import { fetch } from '@millrace/protocol/kafka/schema/01-fetch';
import type { Encoded } from '@millrace/protocol/kafka/writer';
import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { toWireBytes, versionsOf } from '../../../support/kafka/messages.js';
import { randomValue } from '../../../support/kafka/random-values.js';

// The fast path (native/src/protocol/kafka) must respond with the same bytes as this codec. A golden file holds random requests,
// the result for each partition, and the expected response bytes. The tests of both languages read it. If it is missing, this
// test generates it from new random values.

interface ProduceResult {
  readonly errorCode: number;
  readonly baseOffset: number;
  readonly logAppendTimeMs: number;
  readonly logStartOffset: number;
}

interface FetchResult {
  readonly errorCode: number;
  readonly highWatermark: number;
  readonly lastStableOffset: number;
  readonly logStartOffset: number;
  readonly recordsSize: number;
}

/** A request frame, without its size prefix, and one result for each of its partitions. */
type GoldenCase =
  | { readonly produce: string; readonly stored: readonly ProduceResult[] }
  | { readonly fetch: string; readonly sessionId: number; readonly fetched: readonly FetchResult[] };

const path = '../../../fixtures/kafka/plain-answers.jsonl';
const sizePrefixLength = 4;
const linesPerVersion = 2;

test('the golden fast path responses match this codec', async () => {
  const lines = (await loadCases()).map((line) => {
    const { bytes, gaps } = 'produce' in line ? produceResponse(line.produce, line.stored) : fetchResponse(line);
    const answer = Buffer.from(bytes).toString('hex');
    return `${JSON.stringify({ ...line, answer, gaps: gaps.map(({ position }) => position) })}\n`;
  });
  await expect(lines.join('')).toMatchFileSnapshot(path);
});

async function loadCases(): Promise<readonly GoldenCase[]> {
  const file = new URL(path, import.meta.url);
  if (!existsSync(file)) return randomCases();
  const lines = readFileSync(file, 'utf8').trim().split('\n');
  return lines.map((line) => JSON.parse(line));
}

function openFrame(frame: string) {
  const reader = new Reader(new Uint8Array(Buffer.from(frame, 'hex')));
  return { reader, ...readRequestHeader(reader) };
}

/** Returns a function that yields the values in order. */
function inOrder<T>(values: readonly T[]): () => T {
  const iterator = values.values();
  return () => {
    const { value, done } = iterator.next();
    if (done) throw new Error('more partitions than results');
    return value;
  };
}

function produceResponse(frame: string, stored: readonly ProduceResult[]): Encoded {
  const { reader, version, correlationId } = openFrame(frame);
  const next = inOrder(stored);
  const responses = produce.request.decode(version, reader).topicData.map(({ name, topicId, partitionData }) => {
    return { name, topicId, partitionResponses: partitionData.map(({ index }) => ({ index, ...next() })) };
  });
  return encodeResponse(produce, version, correlationId, { responses });
}

function fetchResponse({ fetch: frame, sessionId, fetched }: Extract<GoldenCase, { fetch: string }>): Encoded {
  const { reader, version, correlationId } = openFrame(frame);
  const next = inOrder(fetched);
  const responses = fetch.request.decode(version, reader).topics.map(({ topic, topicId, partitions }) => {
    const partitionResponses = partitions.map(({ partition: partitionIndex }) => {
      const { recordsSize, ...result } = next();
      return { partitionIndex, ...result, abortedTransactions: null, records: { size: recordsSize } };
    });
    return { topic, topicId, partitions: partitionResponses };
  });
  return encodeResponse(fetch, version, correlationId, { sessionId, responses });
}

const errorCode = fc.integer({ min: -0x8000, max: 0x7fff });
const offset = fc.maxSafeInteger();
const stored = fc.record({ errorCode, baseOffset: offset, logAppendTimeMs: offset, logStartOffset: offset });
const recordsSize = fc.oneof(fc.constant(0), fc.nat(300), fc.nat(2 ** 24));
const fetched = fc.record({ errorCode, highWatermark: offset, lastStableOffset: offset, logStartOffset: offset, recordsSize });

async function randomCases(): Promise<readonly GoldenCase[]> {
  const produceFrames = await randomFrames(
    produce,
    ({ topicData }) => topicData.flatMap(({ partitionData }) => partitionData).length,
  );
  const fetchFrames = await randomFrames(fetch, ({ topics }) => topics.flatMap(({ partitions }) => partitions).length);
  return Promise.all<GoldenCase>([
    ...produceFrames.map(async ({ frame, count, seed }) => ({
      produce: frame,
      stored: await fc.sample(stored, { numRuns: count, seed }),
    })),
    ...fetchFrames.map(async ({ frame, count, seed, version }) => {
      const sessionId = version < 7 ? 0 : seed * 1_000_000;
      return { fetch: frame, sessionId, fetched: await fc.sample(fetched, { numRuns: count, seed }) };
    }),
  ]);
}

/** Generates a few requests per version, each with at least one partition, along with their partition counts. */
async function randomFrames<Request extends Fields>(api: Api<number, Request>, countOf: (request: Decoded<Request>) => number) {
  const byVersion = versionsOf(api).map(async ({ kind, version }) => {
    if (kind !== 'request') return [];
    const requests = randomValue(api.request.fields, version).filter((value) => countOf(value as Decoded<Request>) > 0);
    return (await fc.sample(requests, { numRuns: linesPerVersion, seed: version })).map((value, index) => {
      const encoded = encodeRequest(api, version, { correlationId: version, clientId: 'mill' }, value as Encodable<Request>);
      const frame = Buffer.from(toWireBytes(encoded).subarray(sizePrefixLength)).toString('hex');
      return { frame, count: countOf(value as Decoded<Request>), seed: version + index, version };
    });
  });
  return (await Promise.all(byVersion)).flat();
}
