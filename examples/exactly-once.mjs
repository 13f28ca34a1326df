// Writes exactly one invoice for each order, however often this program or a node crashes.
//
// Usage: node exactly-once.mjs, then stop it with Ctrl-C or kill -9 and run it again.
import { connect } from '@millrace/client';
import { shopInvoices, shopOrders } from './topics.mjs';

const client = await connect(process.env['GATEWAY'] ?? '127.0.0.1:9080');
const stop = new AbortController();
process.once('SIGINT', () => stop.abort());
await client.admin.ensureTopic(shopOrders);

const groupId = 'billing';
const producer = client.producer({ transactionalId: 'billing' });
const consumer = client.consumer({
  topics: [shopOrders],
  from: 'beginning',
  // This stops the previous run if it is still alive, aborts its open transaction, and returns where its last commit ended.
  resumeToken: await producer.resumeToken(groupId),
  signal: stop.signal,
  // Every order must be billed, so an invalid one ends the program. By default it would be logged and left out.
  onError(error) {
    throw error;
  },
});

// An error ends the program. Whether or not its last transaction committed, the next run continues at the right order.
for await (const { records } of consumer.batches()) {
  const orders = Array.from(records, ({ value }) => value);
  await producer.transaction(async (tx) => {
    for (const { number, sum } of orders) await tx.write({ topic: shopInvoices, value: { order: number, due: sum } });
    // The invoices and the position after their orders are committed together, or not at all.
    tx.sendOffsets({ groupId, offsets: consumer.positions() });
  });
  console.log(`invoiced orders up to ${orders.at(-1)?.number}`);
}
await client.close();
