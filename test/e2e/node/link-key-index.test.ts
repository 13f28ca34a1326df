// What the steps of long reads by key cost, with one gateway and one shard over the real log and the real index.

import type { Result } from '@millrace/common/result';
import { offset } from '@millrace/protocol/offset';
import type { ByteString } from '@millrace/protocol/record-filter';
import { BatchWriter, stampBatch } from '@millrace/protocol/records/batch-writer';
import { BatchHeader, recordsOf } from '@millrace/protocol/records/header';
import { RecordScan } from '@millrace/protocol/records/scan';
import { expect, test } from 'vitest';
import type { KeyQuery, KeyRead } from '../../../ts/model/ports.js';
import { crc32c } from '../../../ts/native/codec.js';
import { removeDirectoriesAfterwards } from '../../support/directory.js';
import { multiples, patience } from '../../support/key-index.js';
import { append, request, startLink } from '../../support/shard-link.js';

removeDirectoriesAfterwards();

const count = 800_000;
/** Every second record has the key `busy`. Each of the other 200,000 keys has a record in either half of the log. */
const keyOf = (number: number) => (number % 2 === 0 ? 'busy' : `v${number % (count / 2)}`);
const keysOf = (keys: readonly string[], prefixes: readonly string[] = []) => ({
  keys: keys as ByteString[],
  prefixes: prefixes as ByteString[],
});
const chart = (intervalMs: number) => ({ keys: keysOf(['busy']), sampling: { intervalMs, from: offset(0) } });
const table = { keys: keysOf([], ['v']), isLatest: true };
/** A step of a pass and a page read 2 MiB each, and a little ahead. */
const selectSizeMax = 5 << 20;

function unwrap<T>(result: Result<T, unknown>): T {
  return result.ok ? result.value : expect.fail(JSON.stringify(result.error));
}

async function indexedLog() {
  const { port, subsystem, handles } = await startLink();
  for (let base = 0; base < count; base += 10_000) {
    const writer = new BatchWriter();
    for (let number = base; number < base + 10_000; number++) writer.append(number, Buffer.from(keyOf(number)), null);
    const batch = writer.finish();
    stampBatch(batch, crc32c);
    unwrap(await append(port, handles[0], batch));
  }
  const readSize = () => subsystem.store.keyIndexes.keyIndexCounters().readSize;
  const select = async (wanted: Partial<KeyQuery>) => {
    const query = { isolation: 'read_committed', from: offset(0), until: offset(count), sizeMax: 1 << 20, ...wanted } as const;
    const before = readSize();
    const read = unwrap(await request<KeyRead | undefined>((done) => port.select(handles[0], query, done))) as KeyRead;
    expect(readSize() - before).toBeLessThan(selectSizeMax);
    return read;
  };
  await expect.poll(async () => (await select({ keys: keysOf([]) })).indexEnd, patience).toBe(count);

  /** Fails if the index sends it to the log. */
  const readAll = async (wanted: Partial<KeyQuery>, between?: () => Promise<unknown>) => {
    const offsets: number[] = [];
    let unfinishedCount = 0;
    for (let from = offset(0); from < count; await between?.()) {
      const { batches, isUnfinished } = await select({ ...wanted, from, sender: 'honest' });
      if (isUnfinished === true) unfinishedCount += 1;
      else if (batches === undefined) expect.fail(`the index has nothing at ${from}`);
      for (let bytes = batches?.parts[0] ?? new Uint8Array(0); bytes.length > 0;) {
        const header = unwrap(BatchHeader.parse(bytes));
        const record = new RecordScan(header, recordsOf(bytes.subarray(0, header.size), header), 'validated');
        while (record.next()) offsets.push(record.offset);
        bytes = bytes.subarray(header.size);
      }
      from = batches?.next ?? from;
    }
    return { offsets, unfinishedCount };
  };
  return { select, readAll };
}

test('long passes take bounded steps, and other clients cannot make them start again', { timeout: 120_000 }, async () => {
  const { select, readAll } = await indexedLog();
  let intervalMs = 1_000_000;
  const abandonPasses = async (length: number, sender = 'hostile') => {
    for (let left = length; left > 0; left--) await select({ ...chart(intervalMs++), sender });
  };

  // 400,000 postings are 7 steps of 65,536 visits. The shard keeps 128 passes, so the hostile ones have to evict some.
  expect(await readAll(chart(10_000))).toEqual({ offsets: multiples(10_000, 80), unfinishedCount: 6 });
  expect(await readAll(chart(20_000), () => abandonPasses(40))).toEqual({ offsets: multiples(20_000, 40), unfinishedCount: 6 });

  // Alone, the table takes two passes of 7 steps. Beside a client that fills the memory, it takes at most twice as many.
  const latest = multiples(2, count / 4).map((number) => count / 2 + number + 1);
  const hoard = () => select({ keys: keysOf(['busy'], [`x${intervalMs++}`]), sender: 'hoarder' });
  const { offsets, unfinishedCount } = await readAll(table, async () => [await hoard(), await hoard()]);
  expect(offsets.every((each, index) => each === latest[index]) && offsets.length).toBe(latest.length);
  expect(unfinishedCount).toBeLessThanOrEqual(4 * 6);

  // With more clients than places, some are sent to the log, and the others finish.
  let running = Array.from({ length: 140 }, (_, index) => ({
    ...chart(intervalMs++),
    until: offset(200_000),
    sender: `${index}`,
  }));
  let servedCount = 0;
  for (let round = 0; round < 2; round++) {
    const reads: KeyRead[] = [];
    for (const query of running) reads.push(await select(query));
    running = running.filter((_, index) => reads[index]?.isUnfinished);
    servedCount += reads.filter(({ batches }) => batches !== undefined).length;
  }
  expect(running).toEqual([]);
  expect(servedCount).toBeGreaterThan(120);
});
