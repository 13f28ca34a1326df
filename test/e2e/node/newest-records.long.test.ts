import { createHash } from 'node:crypto';
import { type Client, connect, type ProducerOptions, type RecordFilter } from '@millrace/client';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { startSlowLink } from '../../../bench/load/slow-link.js';
import { newDirectory, removeDirectoriesAfterwards } from '../../support/directory.js';
import { asText, consumeToEnd, openStream } from '../../support/history.js';
import { currentMetricsOf, totalOf } from '../../support/metrics.js';
import { killAll, type RunningNode, startNode } from '../../support/node-process.mjs';

let node: RunningNode;
let link: Awaited<ReturnType<typeof startSlowLink>>;
/** The reader is connected through `link`, which counts its bytes. */
let reader: Client;
let writer: Client;

removeDirectoriesAfterwards();
beforeAll(async () => {
  node = await startNode(await newDirectory());
  link = await startSlowLink(node.gateway);
  [reader, writer] = await Promise.all([connect(link.address, { directConnections: false }), connect(node.gateway)]);
});
afterAll(async () => {
  await Promise.all([reader.destroy(), writer.destroy()]);
  link.close();
  await killAll();
});

const [recordsCount, partitions] = [1_000_000, 48];
const startMs = Date.now() - 3_600_000;
const noise = Array.from({ length: 1009 }, (_, index) => createHash('sha512').update(`${index}`).digest('base64'));
const isRare = (n: number) => n % 9973 === 0;
/** Only partition 7 has this header. */
const isMarked = (n: number) => n % partitions === 7;
const queries: readonly [name: string, filter: RecordFilter | undefined, matches: (n: number) => boolean][] = [
  ['no filter', undefined, () => true],
  ['a frequent prefix', { keyPrefixes: ['often/'] }, (n) => !isRare(n)],
  ['a header', { headers: { marked: 'yes' } }, isMarked],
  ['a rare key', { keys: ['rare'] }, isRare],
];

test.each<[string, ProducerOptions, number]>([
  ['batches of 16 KB', { maxBatchSize: 16 << 10 }, 1],
  ['batches of 1 MB, and ties', { maxBatchSize: 1_000_000 }, 1000],
  ['compressed batches of 1 MB', { maxBatchSize: 1_000_000, compression: 'gzip' }, 1],
])(
  'the newest 50 of a million records in 48 partitions are exact and cost at most 300 kB: %s',
  async (name, options, tiesCount) => {
    const topic = name.replaceAll(/\W+/g, '-');
    const timeOf = (n: number) => startMs + Math.floor(n / tiesCount);
    await writer.admin.createTopic(topic, { partitions });
    const producer = writer.producer({ ...options, lingerMs: 1000 });
    for (let partition = 0; partition < partitions; partition++) {
      for (let n = partition; n < recordsCount; n += partitions) {
        const [key, value] = [isRare(n) ? 'rare' : `often/${n % 5000}`, `${n} ${noise[n % noise.length]}`];
        void producer.write({
          topic,
          partition,
          key,
          value,
          timestamp: timeOf(n),
          headers: isMarked(n) ? { marked: 'yes' } : {},
        });
      }
      await producer.flush();
    }
    const scannedSize = async () => totalOf('millrace_gateway_filter_scanned_bytes_total', await currentMetricsOf(node.url));
    for (const [query, filter, matches] of queries) {
      const numbers = [];
      for (let n = recordsCount - 1; numbers.length < 2000 && n >= 0; n--) if (matches(n)) numbers.push(n);
      numbers.sort((a, b) => timeOf(a) - timeOf(b) || (a % partitions) - (b % partitions) || a - b);
      const reads = {
        history: async () => (await reader.history(topic, { ...asText, filter, limit: 50 })).records,
        consumer: () => consumeToEnd(reader, topic, { from: { last: 50 }, filter }),
        stream: async () => {
          const stream = await openStream(reader, topic, { from: 'beginning', limit: 50, filter });
          stream.close();
          return stream.read().records;
        },
      };
      for (const [way, read] of Object.entries(reads)) {
        const [received, scanned] = [link.deliveredSize, await scannedSize()];
        const records = await read();
        expect(
          records.map(({ value }) => Number.parseInt(value ?? '', 10)),
          `${query}, ${way}`,
        ).toEqual(numbers.slice(-50));
        expect(link.deliveredSize - received, `${query}, ${way}`).toBeLessThan(300_000);
        // The topic has 110 MB. A rare key needs the key index, which is still being built.
        const scannedMax = 2 * partitions * Math.max(options.maxBatchSize ?? 0, 200_000);
        if (matches !== isRare) expect((await scannedSize()) - scanned, `${query}, ${way}`).toBeLessThan(scannedMax);
      }
    }
  },
  300_000,
);
