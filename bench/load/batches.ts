import { codecLoaders } from '@millrace/client/internal/core/compression/loaders';
import { BatchWriter, stampBatch } from '@millrace/protocol/records/batch-writer';
import { BatchPlan } from '@millrace/protocol/records/build';
import { crc32c } from '@millrace/protocol/records/crc32c';

// Builds record batches like those that real producers send.

/** A record batch and its record count. */
export interface CountedBatch {
  readonly batch: Uint8Array;
  readonly count: number;
}

export function batchOf(count: number, valueSize: number, keyOf: (index: number) => Uint8Array | null = () => null): Uint8Array {
  const value = new Uint8Array(valueSize);
  const records = Array.from({ length: count }, (_, index) => ({ timestamp: Date.now(), key: keyOf(index), value }));
  const plan = new BatchPlan(records);
  const batch = new Uint8Array(plan.size);
  plan.write(batch, crc32c);
  return batch;
}

/** Builds a batch of at most `batchSize` bytes with as many `valueSize`-byte records as fit, but at least one. */
export function fullBatch(batchSize: number, valueSize: number): CountedBatch {
  let count = Math.max(Math.floor(batchSize / (valueSize + 6)), 1);
  while (count > 1 && batchOf(count, valueSize).length > batchSize) count -= 1;
  return { batch: batchOf(count, valueSize), count };
}

/**
 * Builds a small batch of keyed records, as a producer does when it spreads many keys over many partitions without
 * lingering.
 */
export function keyedBatch(count: number, valueSize: number): CountedBatch {
  return { batch: batchOf(count, valueSize, (index) => text(`customer-${index}`)), count };
}

export type Codec = keyof typeof codecLoaders;

const logLineSize = 100;

/**
 * Builds a compressed batch. Each value consists of web server log lines and has about `valueSize` bytes. As in a producer,
 * `batchSize` limits the uncompressed size.
 */
export async function compressedBatch(codec: Codec, batchSize: number, valueSize: number): Promise<CountedBatch> {
  const writer = new BatchWriter();
  const linesPerValue = Math.max(Math.round(valueSize / logLineSize), 1);
  for (let line = 0; writer.size < batchSize - 128 * linesPerValue; line += linesPerValue) {
    const lines = Array.from({ length: linesPerValue }, (_, index) => logLine(line + index));
    writer.append(Date.now(), null, text(lines.join('\n')));
  }
  const { compress } = await codecLoaders[codec]();
  const batch = writer.finish(codec, await compress(writer.records()));
  stampBatch(batch, crc32c);
  return { batch, count: writer.count };
}

/** Builds batches of 16 KiB, before compression, whose records are log lines that update random ones of `keysCount` keys. */
export async function updateBatches(count: number, keysCount: number, codec?: Codec): Promise<readonly Uint8Array[]> {
  const compress = codec === undefined ? undefined : (await codecLoaders[codec]()).compress;
  const batches: Uint8Array[] = [];
  for (let line = 0; line < count; ) {
    const writer = new BatchWriter();
    for (; line < count && writer.size < 16_000; line++) {
      const key = `customer-${Math.floor(Math.random() * keysCount)}`;
      writer.append(Date.now(), text(key), text(logLine(line).padEnd(logLineSize)));
    }
    const batch = codec === undefined ? writer.finish() : writer.finish(codec, await compress?.(writer.records()));
    stampBatch(batch, crc32c);
    batches.push(batch);
  }
  return batches;
}

/** Returns a log line whose values look random but depend only on the line number. */
function logLine(line: number): string {
  const [page, user, ms] = [(line * 7919) % 211, (line * 104_729) % 9973, (line * 31) % 997];
  return `{"time":${1_700_000_000_000 + line * 13},"page":"/shop/${page}","user":"user-${user}","status":200,"ms":${ms}}`;
}

function text(line: string): Uint8Array {
  return new TextEncoder().encode(line);
}
