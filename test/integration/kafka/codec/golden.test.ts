import { apis } from '@millrace/protocol/kafka/apis';
import { kafkaErrors } from '@millrace/protocol/kafka/error-codes';
import { encodeRequest, encodeResponse } from '@millrace/protocol/kafka/frames';
import { Reader } from '@millrace/protocol/kafka/reader';
import { describe, expect, test } from 'vitest';
import { valueFromJson, withDefaults } from '../../../support/kafka/kafka-json.js';
import { encoded, goldenErrors, goldenLines, toWireBytes, versionsOf } from '../../../support/kafka/messages.js';

// Checks the codec against messages that Kafka's own classes encoded from random values. See test/fixtures/kafka/README.md.

interface GoldenLine {
  readonly request?: number;
  readonly response?: number;
  readonly header: string;
  readonly value: Readonly<Record<string, unknown>>;
  readonly bytes: string;
}

const hexOf = (bytes: Uint8Array) => Buffer.from(bytes).toString('hex');
const requestHeader = { correlationId: 0x01020304, clientId: 'größe' };

describe.each(apis.map((api) => [api.name, api] as const))('%s', (_, api) => {
  const lines = goldenLines<GoldenLine>(api);

  test.each(versionsOf(api).map((versioned) => [versioned.title, versioned] as const))(
    '%s decodes and encodes exactly as Kafka does',
    (_title, versioned) => {
      const { message, kind, version } = versioned;
      const versionLines = lines.filter((line) => line[kind] === version);
      expect(versionLines.length).toBeGreaterThan(2);
      for (const { value, bytes, header } of versionLines) {
        const actual = valueFromJson(message.fields, value);
        const reader = new Reader(new Uint8Array(Buffer.from(bytes, 'hex')));
        expect(message.decode(version, reader)).toEqual(withDefaults(message.fields, actual));
        expect(reader.remaining).toBe(0);
        expect(hexOf(encoded(versioned, actual))).toBe(bytes);
        const frame =
          kind === 'request'
            ? encodeRequest(versioned.api, version, requestHeader, actual)
            : encodeResponse(versioned.api, version, requestHeader.correlationId, actual);
        const size = ((header.length + bytes.length) / 2).toString(16).padStart(8, '0');
        expect(hexOf(toWireBytes(frame))).toBe(`${size}${header}${bytes}`);
      }
    },
  );
});

test("the error codes match Kafka's", () => {
  const actual = Object.entries(kafkaErrors).map(([name, { code, isRetriable }]) => ({ code, name, isRetriable }));
  expect(actual).toEqual(goldenErrors());
});
