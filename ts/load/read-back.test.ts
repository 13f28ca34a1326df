import { expect, test } from 'vitest';
import type { OnRecord } from './driver.js';
import { ReadBack } from './read-back.js';
import { noFindings, valueLayout } from './records.js';
import { defaultWorkload, type Workload } from './workload.js';

/** A record's number, or what a fetch meets at that offset instead. */
type Entry = number | 'deleted' | 'empty' | 'error' | 'truncated';

/** Reads back one partition, a minute after the start. Seven records were sent to it, and five acknowledged. */
async function readBack(entries: readonly Entry[], configs: Record<string, string> = {}, changes: Partial<Workload> = {}) {
  const log = {
    topicConfigs: async () => new Map(Object.entries({ 'retention.ms': '-1', ...configs })),
    offsetAt: async (_: string, position: string) => (position === 'end' ? entries.length : entries.lastIndexOf('deleted') + 1),
    async fetch(_: string, partition: number, offset: number, onRecord: OnRecord) {
      const entry = entries[offset];
      if (entry === 'error') throw new Error('no leader');
      if (typeof entry !== 'number') return entry === 'empty' ? offset + 1 : undefined;
      const bytes = Buffer.alloc(30).subarray(6);
      bytes.writeDoubleLE(entry, valueLayout.number);
      onRecord(bytes, 0, bytes.length, partition, offset);
      return offset + 1;
    },
  };
  const workload = { ...defaultWorkload, partitions: 1, recordSize: 24, keys: 2, ...changes };
  const counts = { sent: Float64Array.of(7), acknowledged: Float64Array.of(5) };
  const reading = new ReadBack(log, {
    workload,
    topics: ['t'],
    partitions: [0],
    configs: {},
    valueSizeMax: 24,
    nowMs: () => 60_000,
  });
  await reading.run(counts);
  return reading.state;
}

const [retention, compaction] = [{ 'retention.ms': '1000' }, { 'cleanup.policy': 'compact' }];

test.each<[string, Entry[], Record<string, string>, lost: number, expired: number]>([
  ['is whole', [0, 1, 2, 3, 4], {}, 0, 0],
  ['is empty', [], {}, 5, 0],
  ['has unacknowledged records at the offsets of acknowledged ones', [0, 1, 2, 5, 6], {}, 2, 0],
  ['lost its beginning before retention was due', ['deleted', 1, 2, 3, 4], { 'retention.ms': '3600000' }, 1, 0],
  ['lost its beginning to retention', ['deleted', 'deleted', 2, 3, 4], retention, 0, 2],
  ['was rolled back in the part that retention has deleted', ['deleted', 3, 4], retention, 2, 1],
  ['has a hole that retention cannot explain', [0, 'empty', 2, 3, 4], retention, 1, 0],
  ['lost its beginning below the size limit', ['deleted', 1, 2, 3, 4], { 'retention.bytes': '9999' }, 1, 0],
  ['lost more than exceeded the size limit', ['deleted', 'deleted', 'deleted', 3, 4], { 'retention.bytes': '480' }, 2, 1],
  ['lost the last record of a key', [0, 1, 'empty', 'empty', 4], compaction, 1, 1],
  ['was compacted', [0, 'empty', 'empty', 3, 4], compaction, 0, 2],
  ['was compacted and lost its end', [0, 'empty', 2], compaction, 2, 1],
])('the counts of a log that %s', async (_, entries, configs, lost, expired) => {
  expect(await readBack(entries, configs)).toMatchObject({
    findings: { ...noFindings(), lost },
    counts: { found: 5 - lost - expired, expired },
    problem: undefined,
  });
});

test.each(['error', 'truncated'] as const)(
  'a partition whose fetch ends with "%s" counts as neither found nor lost',
  async (entry) => {
    expect(await readBack([0, 1, entry, 3, 4])).toMatchObject({
      findings: noFindings(),
      counts: { found: 0 },
      problem: expect.stringContaining('t-0: '),
    });
  },
);

test('the log of a queue must be in order, although its deliveries need not be', async () => {
  expect((await readBack([0, 2, 1, 4], {}, { delivery: 'queue' })).findings).toMatchObject({ reordered: 1, lost: 1 });
});
