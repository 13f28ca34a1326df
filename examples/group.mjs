// Packs orders as one member of a consumer group. Start it several times, and the copies share the partitions.
//
// Usage: node group.mjs. Stop a copy with Ctrl-C or kill -9, and the others take over its partitions.
import { setTimeout } from 'node:timers/promises';
import { connect } from '@millrace/client';
import { shopOrders } from './topics.mjs';

const client = await connect(process.env['GATEWAY'] ?? '127.0.0.1:9080');
await client.admin.ensureTopic(shopOrders);

/** @param {readonly import('@millrace/client').TopicPartition[]} partitions */
const list = (partitions) => partitions.map(({ partition }) => partition).join(', ');

const consumer = client.consumer({
  group: 'packing',
  topics: [shopOrders],
  from: 'beginning', // only until the group has committed an offset
  onPartitionsAssigned: (partitions) => console.log(`took over partitions ${list(partitions)}`),
  onPartitionsRevoked: (partitions) => console.log(`gave up partitions ${list(partitions)}`),
});
// Closing finishes the orders in progress and commits them, so that no other member repeats them.
process.once('SIGINT', () => consumer.close());

await consumer.run({
  // The key is the customer, so each customer's orders are still packed one after the other.
  concurrency: 8,
  async eachMessage({ value }, { signal }) {
    await setTimeout(10, undefined, { signal }); // the work
    console.log(`packed order ${value.number}`);
  },
});
await client.close();
