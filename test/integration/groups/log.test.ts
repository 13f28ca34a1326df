import { afterEach, expect, test } from 'vitest';
import { offsetCommit } from '../../../ts/wire/kafka/schema/08-offset-commit.js';
import { newDirectory, removeDirectoriesAfterwards } from '../../support/directory.js';
import { Broker, type BrokerOptions } from '../../support/groups/broker.mjs';
import { Consumer, newest } from '../../support/groups/consumer.js';
import { sendRequest } from '../../support/kafka/send-request.js';

removeDirectoriesAfterwards();

let broker: Broker | undefined;
afterEach(async () => {
  await broker?.close();
  broker = undefined;
});

interface Usage {
  readonly logStart: number;
  readonly highWatermark: number;
  readonly size: number;
}

function usageOf(broker: Broker): Promise<Usage> {
  const { routing } = broker.operations();
  const { route, calls } = routing.find('__consumer_offsets', 0).value;
  return new Promise((resolve, reject) => {
    calls.call(
      (port: { describe(handle: number, done: unknown): unknown }, done: unknown) => port.describe(route.handle, done),
      (result: { ok: boolean; value: Usage }) => (result.ok ? resolve(result.value) : reject(new Error('describe failed'))),
    );
  });
}

const deadRecordsMax = 10_000;
const partitions = 100;
/**
 * Each request commits 100 offsets. 10,000 requests (a million commits) leave 22,356 records and 5.3 MB; see
 * docs/STATUS.md.
 */
const requests = 2_000;
/** Number of requests in flight at once. */
const concurrency = 64;
const options: BrokerOptions = {
  options: { 'offsets.topic.num.partitions': '1', 'offsets.topic.segment.bytes': '1MiB' },
};

async function commitMany(broker: Broker, requests: number, concurrency: number): Promise<void> {
  let next = 0;
  const one = async () => {
    while (next < requests) {
      const committedOffset = next;
      next += 1;
      const rows = Array.from({ length: partitions }, (_, partitionIndex) => {
        return { partitionIndex, committedOffset, committedMetadata: null };
      });
      const request = { groupId: `g-${committedOffset % 7}`, generationIdOrMemberEpoch: -1, memberId: '' };
      const response = await sendRequest(broker, offsetCommit, 9, { ...request, topics: [{ name: 'orders', partitions: rows }] });
      if (response.topics[0]?.partitions.some(({ errorCode }) => errorCode !== 0)) throw new Error(JSON.stringify(response));
    }
  };
  await Promise.all(Array.from({ length: concurrency }, one));
}

test('after many commits the log stays close to the live data, and a restart reads no more than that', async () => {
  const data = await newDirectory();
  broker = await Broker.start(data, options);
  await broker.controlPlane.commands.createTopic({ name: 'orders', partitions, configs: {} }, false);
  await new Consumer(broker, 'g-0', newest).fetch('orders', [0]);
  await commitMany(broker, requests, concurrency);
  const { logStart, highWatermark, size } = await usageOf(broker);
  const liveCount = 7 * (partitions + 1);
  expect(broker.counterTotal('commits')).toBe(requests * partitions);
  expect(highWatermark).toBeGreaterThan(requests * partitions);
  // The rewritten records plus those that arrive meanwhile. A rewrite takes several ticks, each with a full set of requests
  // in flight.
  const readMax = 2 * liveCount + deadRecordsMax + 6 * concurrency * partitions;
  expect(highWatermark - logStart).toBeLessThan(readMax);
  expect(size).toBeLessThan(8 << 20);
  expect(broker.counterTotal('rewrites')).toBeGreaterThan((requests * partitions) / 50_000);
  await broker.close();

  broker = await Broker.start(data, options);
  const after = await usageOf(broker);
  // A rewrite interrupted by the shutdown leaves part of its copy.
  expect(after.logStart).toBeGreaterThanOrEqual(logStart);
  expect(after.highWatermark - after.logStart).toBeLessThan(readMax);
  for (let index = 0; index < 7; index++) {
    const last = requests - 1 - ((requests - 1 - index) % 7);
    const fetched = await new Consumer(broker, `g-${index}`, newest).fetch('orders', [0, partitions - 1]);
    expect(fetched).toEqual([
      [0, last, -1, '', 0],
      [partitions - 1, last, -1, '', 0],
    ]);
  }
}, 120_000);
