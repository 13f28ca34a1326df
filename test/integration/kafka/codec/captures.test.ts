import { readFileSync } from 'node:fs';
import { apiOf } from '@millrace/protocol/kafka/apis';
import { encodeRequest, readRequestHeader } from '@millrace/protocol/kafka/frames';
import { Reader } from '@millrace/protocol/kafka/reader';
import { describe, expect, test } from 'vitest';
import { toWireBytes } from '../../../support/kafka/messages.js';

// Requests captured from real clients by test/conformance/captures.test.ts.

interface Capture {
  readonly client: string;
  readonly api: string;
  readonly version: number;
  readonly frame: string;
}

const path = new URL('../../../fixtures/kafka/requests.jsonl', import.meta.url);
const captures = readFileSync(path, 'utf8')
  .trim()
  .split('\n')
  .map((line) => JSON.parse(line) as Capture);

const sizePrefixLength = 4;

const clients = ['kcat', 'kafkajs', 'platformatic', 'java'];

test('has captures from every client', () => {
  expect([...new Set(captures.map(({ client }) => client))]).toEqual(clients);
});

/**
 * Decodes and re-encodes a capture. All these clients encode as this codec does: minimal lengths, tags in order, and nulls
 * in the same places.
 */
function reencode({ frame, api: name, version }: Capture): string {
  const reader = new Reader(new Uint8Array(Buffer.from(frame, 'hex')));
  const header = readRequestHeader(reader);
  const api = apiOf(header.key);
  if (api === undefined) throw new Error(`unknown API key ${header.key}`);
  expect([api.name, header.version]).toEqual([name, version]);
  const value = api.request.decode(header.version, reader);
  expect(reader.remaining).toBe(0);
  return Buffer.from(toWireBytes(encodeRequest(api, header.version, header, value)).subarray(sizePrefixLength)).toString('hex');
}

describe.each(clients)('%s', (client) => {
  const clientCaptures = captures.filter((capture) => capture.client === client);

  test.each(clientCaptures.map((capture) => [`${capture.api} ${capture.version}`, capture] as const))(
    '%s decodes completely and re-encodes to the same bytes',
    (_, capture) => {
      expect(reencode(capture)).toBe(capture.frame);
    },
  );
});
