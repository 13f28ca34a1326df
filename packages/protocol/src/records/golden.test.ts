import { readdirSync, readFileSync } from 'node:fs';
import { expect, test } from 'vitest';
import { offset } from '../offset.js';
import { BatchPlan, type NewRecord } from './build.js';
import { crc32c } from './crc32c.js';
import { BatchHeader, hasValidCrc, recordsOf } from './header.js';
import { iterateRecords } from './iterate.js';

// The golden files are written by native/src/protocol/records/golden.rs. TypeScript must decode them and rebuild the same bytes.

type Hex = string | null;

interface GoldenBatch {
  readonly producerId: string;
  readonly records: readonly { offset: number; timestamp: number; key: Hex; value: Hex; headers: readonly [string, Hex][] }[];
}

const folder = new URL('../../../../test/fixtures/record-batch/', import.meta.url);
const names = readdirSync(folder).flatMap((file) => (file.endsWith('.bin') ? [file.slice(0, -4)] : []));

const hex = (bytes: Uint8Array | null): Hex => (bytes === null ? null : Buffer.from(bytes).toString('hex'));
const unhex = (text: Hex): Uint8Array | null => (text === null ? null : new Uint8Array(Buffer.from(text, 'hex')));

function load(name: string) {
  const batch = new Uint8Array(readFileSync(new URL(`${name}.bin`, folder)));
  const { producerId, records, ...fields } = JSON.parse(readFileSync(new URL(`${name}.json`, folder), 'utf8')) as GoldenBatch;
  const parsed = BatchHeader.parse(batch);
  if (!parsed.ok) throw new Error(parsed.error);
  return { batch, header: parsed.value, records, fields: { ...fields, producerId: BigInt(producerId) } };
}

const isUncompressed = (name: string) => load(name).header.compression === 'none';

test('has a golden batch for every compression codec', () => {
  const compressions = new Set(names.map((name) => load(name).header.compression));
  expect([...compressions].sort()).toEqual(['gzip', 'lz4', 'none', 'snappy', 'zstd']);
});

test.each(names)('%s: the header matches the golden file', (name) => {
  const { batch, header, fields } = load(name);
  const read = Object.fromEntries(Object.keys(fields).map((key) => [key, header[key as keyof BatchHeader]]));
  expect(read).toEqual(fields);
  expect(hasValidCrc(batch, header, crc32c)).toBe(true);
});

test.each(names.filter(isUncompressed))('%s: the records match the golden file', (name) => {
  const { batch, header, records } = load(name);
  const read = [...iterateRecords(header, recordsOf(batch, header))].map((result) => {
    if (!result.ok) throw new Error(result.error);
    const { key, value, headers, ...rest } = result.value;
    return { ...rest, key: hex(key), value: hex(value), headers: headers.map((each) => [hex(each.name), hex(each.value)]) };
  });
  expect(read).toEqual(records);
});

// Only a broker creates offset gaps and log append times, so the builder cannot reproduce these.
const brokerMade = ['compacted', 'emptied-by-compaction', 'log-append-time'];

test.each(names.filter(isUncompressed).filter((name) => !brokerMade.includes(name)))('%s: is rebuilt byte for byte', (name) => {
  const { batch, header, records } = load(name);
  const plan = new BatchPlan(
    records.map(
      ({ timestamp, key, value, headers }): NewRecord => ({
        timestamp,
        key: unhex(key),
        value: unhex(value),
        headers: headers.map(([header, content]) => ({ name: unhex(header) ?? new Uint8Array(), value: unhex(content) })),
      }),
    ),
  );
  const built = new Uint8Array(plan.size);
  const { leaderEpoch, producerId, producerEpoch, baseSequence, attributes } = header;
  const baseOffset = offset(header.baseOffset);
  plan.write(built, crc32c, { baseOffset, leaderEpoch, producerId, producerEpoch, baseSequence, attributes });
  expect(hex(built)).toBe(hex(batch));
});
