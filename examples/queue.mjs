// Prints a shipping label for each order, as one worker of a queue. Start it several times: each order goes to one copy.
//
// Usage: node queue.mjs. Stop a copy with Ctrl-C or kill -9, and the others get the orders that it had not finished.
import { setTimeout } from 'node:timers/promises';
import { connect } from '@millrace/client';
import { shopOrders } from './topics.mjs';

const client = await connect(process.env['GATEWAY'] ?? '127.0.0.1:9080');
await client.admin.ensureTopic(shopOrders);

const orders = client.queue({
  group: 'labels',
  topics: [shopOrders],
  from: 'beginning', // only for a partition that the group has never read
  // With onError, the queue continues after a failed order. Without it, run() rejects.
  onError: (error) => console.log(String(error)),
  retryDelayMs: 100,
  deadLetterTopic: 'dlq.labels', // gets the orders that fail five times or are not JSON
});
// Closing finishes the orders in progress, and gives the rest back.
process.once('SIGINT', () => orders.close());

await orders.run({
  concurrency: 4,
  // Returning acknowledges the order. Throwing releases it for another attempt, five in all by default.
  async eachMessage({ value, deliveryCount }) {
    await setTimeout(10); // the work
    if (value.number % 5 === 2 && deliveryCount === 1) throw new Error(`the printer jammed on order ${value.number}`);
    console.log(`labelled order ${value.number}, attempt ${deliveryCount}`);
  },
});
await client.close();
