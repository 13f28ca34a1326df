import { type Skip, text } from '@millrace/client/internal/core/index';
import * as lowLevel from '@millrace/client/low-level';
import { attributeBits } from '@millrace/protocol/records/header';
import { expect, test } from 'vitest';
import { storeBatch, storeMarker } from './compacted-batches.js';
import { connectToModel } from './model-client.js';
import type { ModelPartition } from './model-log.js';
import { ModelServer } from './model-server.js';

const asText = { keyDeserializer: text.deserialize, valueDeserializer: text.deserialize };

/** Missing records, a gap, a batch with a delete horizon, a marker, and last an empty batch that still names a codec. */
function storeCompactedLog(partition: ModelPartition): void {
  storeBatch(partition, [3, 10], [{ offset: 5, key: 'a', value: '1' }]);
  const withHorizon = { attributes: attributeBits.deleteHorizon, firstTimestamp: 1_800_000_000_000 };
  const records = [
    { offset: 21, key: 'b', value: '2', timestamp: 7 },
    { offset: 23, key: 'c', value: null, timestamp: 8 },
  ];
  storeBatch(partition, [20, 25], records, withHorizon);
  storeMarker(partition, 25);
  storeBatch(partition, [30, 40], [], { attributes: 1, firstTimestamp: -1 });
}

test('consumers and reads return exactly the surviving records of a compacted log, and reach its end', async () => {
  const server = new ModelServer();
  storeCompactedLog(server.create('t', 1).partitions[0] as ModelPartition);
  const { client } = await connectToModel(server);
  const expected = [
    { offset: 5, key: 'a', value: '1', timestamp: 1000 },
    { offset: 21, key: 'b', value: '2', timestamp: 7 },
    { offset: 23, key: 'c', value: null, timestamp: 8 },
  ];
  const skips: Skip[] = [];
  const onSkip = (skip: Skip) => skips.push(skip) === 2 && void consumer.close();
  const consumer = client.consumer({ topics: ['t'], from: 'beginning', ...asText, onSkip });
  const [consumed, read]: [unknown[], unknown[]] = [[], []];
  for await (const record of consumer) consumed.push(record);
  for await (const record of lowLevel.read(client, { topic: 't', partition: 0, maxBytes: 1, ...asText })) read.push(record);
  expect(consumed).toMatchObject(expected);
  expect(read).toMatchObject(expected);
  expect(skips.map(({ nextOffset }) => nextOffset)).toEqual([26, 40]);
  expect((await lowLevel.fetch(client, { topic: 't', partition: 0, offset: 24 })).next.offset).toBe(40);
});
