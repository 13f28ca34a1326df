import { readFileSync } from 'node:fs';
import { closeCodeBase } from '@millrace/client/internal/core/connection/transport';
import { errors } from '@millrace/protocol/errors';
import { decodeClientMessage, encodeClientMessage } from '@millrace/protocol/proto/messages';
import { BatchWriter, stampBatch } from '@millrace/protocol/records/batch-writer';
import { crc32c } from '@millrace/protocol/records/crc32c';
import { expect, test } from 'vitest';

const page = readFileSync(new URL('../../../docs/reference/websocket-protocol.md', import.meta.url), 'utf8');

function documentedBytes(name: string): string {
  return (
    page
      .match(new RegExp(`<!-- ${name} -->\\n\`\`\`\\n([^\`]*)\`\`\``))?.[1]
      ?.replaceAll(/\s+/g, ' ')
      .trim() ?? 'not there'
  );
}

const hex = (bytes: Uint8Array) => Array.from(bytes, (byte) => byte.toString(16).padStart(2, '0')).join(' ');

function batchOfOne(): Uint8Array {
  const writer = new BatchWriter();
  writer.append(1000, null, new TextEncoder().encode('hi'));
  const batch = writer.finish();
  stampBatch(batch, crc32c);
  return batch;
}

test('the example bytes in docs/reference/websocket-protocol.md match the encoder', () => {
  const batch = batchOfOne();
  expect(documentedBytes('hello')).toBe(hex(encodeClientMessage({ requestId: 1, hello: { version: 1, client: 'x' } })));
  expect(documentedBytes('batch')).toBe(hex(batch));
  const produce = encodeClientMessage({ requestId: 2, produce: { entries: [{ topic: 't', partition: 0, batch }] } });
  expect(documentedBytes('produce')).toBe(hex(produce.subarray(0, produce.length - batch.length)));
  expect(decodeClientMessage(produce).ok).toBe(true);
});

test('the close codes in docs/reference/websocket-protocol.md match the error codes', () => {
  const rows = [...page.matchAll(/^\| (4\d{3}) \| `([A-Z_]+)`/gm)];
  expect(rows.length).toBeGreaterThan(4);
  for (const [, code, name = ''] of rows) {
    const row = Object.entries(errors).find(([error]) => error === name.toLowerCase().replaceAll('_', '-'));
    expect([name, row?.[1].code]).toEqual([name, Number(code) - closeCodeBase]);
  }
});

test('docs/reference/websocket-protocol.md has a row for every client message type', () => {
  const source = readFileSync(new URL('../../../proto/millrace/v1/session.proto', import.meta.url), 'utf8');
  const client = source.match(/message ClientMessage \{([\s\S]*?)\n\}/)?.[1] ?? '';
  const bodies = [...client.matchAll(/^ {4}\w+ (\w+) = (\d+);/gm)].filter(([, , number]) => Number(number) < 30);
  expect(bodies.length).toBe(16);
  for (const [, name, number] of bodies) expect(page).toContain(`| \`${name}\` ${number} |`);
});
