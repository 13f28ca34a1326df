// Prints the records written since a point in time, up to the current end of the log.
//
// ```
// node replay.mjs 2026-01-31T08:00:00Z
// node replay.mjs 15        the last 15 minutes
// ```
import { connect } from '@millrace/client';
import { shopOrders } from './topics.mjs';

const [argument = '15'] = process.argv.slice(2);
const since = /^\d+$/.test(argument) ? new Date(Date.now() - Number(argument) * 60_000) : new Date(argument);
const client = await connect(process.env['GATEWAY'] ?? '127.0.0.1:9080');

// For each partition, find the first offset at or after that time, and the current end offset.
const first = await client.admin.listOffsets(shopOrders, { time: since });
const ends = await client.admin.listOffsets(shopOrders, 'end');
const remainingEnds = new Map(ends.map(({ partition, offset }) => [partition, offset]));
for (const { partition, offset } of first) if (offset >= (remainingEnds.get(partition) ?? 0)) remainingEnds.delete(partition);

const topics = [{ topic: shopOrders, partitions: first.map(({ partition, offset }) => ({ partition, from: { offset } })) }];
const consumer = client.consumer({ topics });
if (remainingEnds.size > 0) {
  for await (const { partition, offset, timestamp, key, value } of consumer) {
    console.log(new Date(timestamp).toISOString(), key, JSON.stringify(value));
    if (offset + 1 >= (remainingEnds.get(partition) ?? 0)) remainingEnds.delete(partition);
    if (remainingEnds.size === 0) break;
  }
}
await client.close();
