import { afterAll, expect, test } from 'vitest';
import { removeDirectoriesAfterwards } from '../support/directory.js';
import { killDrivers } from '../support/driver.mjs';
import { killAll } from '../support/node-process.mjs';
import { franzGo } from './client-libraries.js';
import { createTopic, newNode } from './kafka-clients.js';

removeDirectoriesAfterwards();
afterAll(killAll);
afterAll(killDrivers);

test('anomaly 27: a timestamp lookup during retention returns the first remaining record, never no result', async () => {
  const node = await newNode();
  const client = await franzGo.open(node.kafka);
  await createTopic(node.gateway, 'retained', { 'segment.bytes': '4000', 'retention.bytes': '8000' });
  const [count, perBatch] = [200, 10];
  for (let first = 0; first < count; first += perBatch) {
    const timestamps = Array.from({ length: perBatch }, (_, index) => first + index);
    const records = timestamps.map((timestamp) => ({ timestamp, key: null, value: 'x'.repeat(200), headers: [] }));
    await client.call('produce', { topic: 'retained', partition: 0, records });
  }
  const wanted = count / 2;
  let beginning = 0;
  while (beginning <= wanted) {
    const offsets = await client.call<{ beginning: number; end: number; found: number }>('offsets', {
      topic: 'retained',
      partition: 0,
      time: wanted,
    });
    // The log start offset was queried first and may have advanced since.
    expect(offsets.end).toBe(count);
    expect(offsets.found).toBeGreaterThanOrEqual(Math.max(wanted, offsets.beginning));
    expect(offsets.found).toBeLessThan(count);
    beginning = offsets.beginning;
  }
});
