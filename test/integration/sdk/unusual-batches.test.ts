// Batches that no ordinary producer writes, but that a node accepts.

import { gzipSync } from 'node:zlib';
import { json, text } from '@millrace/client';
import { type CodecName, Codecs } from '@millrace/client/internal/core/compression/codec';
import { codecLoaders } from '@millrace/client/internal/core/compression/loaders';
import { xxh32 } from '@millrace/client/internal/core/compression/xxh32';
import { parseBatchHeader, StoredRecords } from '@millrace/client/internal/core/consumer/batch';
import { BatchWriter } from '@millrace/protocol/records/batch-writer';
import { recordsOf } from '@millrace/protocol/records/header';
import type { RecordHeader } from '@millrace/protocol/records/iterate';
import { expect, test } from 'vitest';

const codecs = new Codecs(codecLoaders);
const hex = (digits: string) => Buffer.from(digits.replaceAll(' ', ''), 'hex');
const count = 100_000;
/** The headers of frames with a window of 128 MiB, and with blocks of 4 MiB. */
const zstd = '28b52ffd 00 88';
const lz4 = `04224d18 6070 ${((xxh32(hex('6070')) >>> 8) & 0xff).toString(16)}`;

test.each<[CodecName, string, string, number]>([
  ['zstd', 'a huge window and tiny blocks', `${zstd} ${'080000 61'.repeat(count)} 010000`, count],
  ['zstd', 'many frames with a huge window', `${zstd} 090000 61`.repeat(count), count],
  ['zstd', 'many sized and skippable frames', '502a4d18 01000000 ff 28b52ffd 20 01 090000 61'.repeat(count), count],
  ['zstd', 'a false content size', '28b52ffd c0 00 0000007000000000 080000 61 010000', 1],
  ['zstd', 'an empty compressed block', `${zstd} 040000 090000 61`, 1],
  ['zstd', 'an expansion to 64 MiB', `${zstd} ${'020010 61'.repeat(512)} 010000`, 64 << 20],
  ['lz4', 'a huge block size and one byte', `${lz4} 02000000 1061 00000000`, 1],
  ['lz4', 'many tiny blocks', `${lz4} ${'02000000 1061 00000080'.repeat(count)} 00000000`, count],
  ['snappy', 'many tiny blocks', `82534e4150505900 00000001 00000001 ${'00000003 010061'.repeat(count)}`, count],
  ['gzip', 'many members', gzipSync('a').toString('hex').repeat(count), count],
])('%s: decompresses %s, in proportionate memory', async (name, _, digits, size) => {
  const input = hex(digits);
  const output = await codecs.decompress(name, input);
  expect(Buffer.compare(output, Buffer.alloc(size, 'a'))).toBe(0);
  expect(output.buffer.byteLength).toBeLessThan(4 * (size + input.length) + 1024);
});

function read(headers: readonly RecordHeader[], recordBytes?: Uint8Array) {
  const writer = new BatchWriter();
  writer.append(1, null, null, headers);
  const [batch, source] = [writer.finish(), { topic: 't', partition: 0 }];
  const header = parseBatchHeader(batch, source);
  const [record] = new StoredRecords(header, recordBytes ?? recordsOf(batch, header), 0, 1, source).raw();
  return record ?? expect.fail();
}

test('a record with over a million headers has the first ones, and one that counts the rest', () => {
  const { headers } = read(Array(1_004_096).fill({ name: hex(''), value: null }));
  expect(headers).toHaveLength(4097);
  expect(headers.at(-1)).toEqual({ name: 'millrace_omitted_headers', value: text.serialize('1000000', 't') });
});

test('a record whose timestamp does not fit in a number has none', () => {
  expect(read([], hex('1e 00 fcffffffffffffffff01 00 01 01 00')).timestamp).toBe(-1);
});

test('a byte order mark stays in a header name and in text, and JSON may start with one', () => {
  const names = ['\ufeffann', '__proto__'];
  expect(read(names.map((name) => ({ name: Buffer.from(name), value: null }))).headers.map(({ name }) => name)).toEqual(names);
  expect(text.deserialize(Buffer.from('\ufeffann'), 't')).toBe('\ufeffann');
  expect(json.deserialize(Buffer.from('\ufeff"\ufeffann"'))).toBe('\ufeffann');
});
