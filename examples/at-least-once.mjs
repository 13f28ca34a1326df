// Requests a shipment for each order at least once. A crash can repeat a request, but never loses one.
//
// Usage: node at-least-once.mjs, then stop it with Ctrl-C or kill -9 and run it again.
import { existsSync, readFileSync, renameSync, writeFileSync } from 'node:fs';
import { connect } from '@millrace/client';
import { shopOrders } from './topics.mjs';

const file = 'at-least-once.token';

/** @param {string} token */
function save(token) {
  writeFileSync(`${file}.new`, token, { flush: true });
  renameSync(`${file}.new`, file);
}

const client = await connect(process.env['GATEWAY'] ?? '127.0.0.1:9080');
const stop = new AbortController();
process.once('SIGINT', () => stop.abort());
await client.admin.ensureTopic(shopOrders);

const producer = client.producer();
const consumer = client.consumer({
  topics: [shopOrders],
  from: 'beginning',
  ...(existsSync(file) && { resumeToken: readFileSync(file, 'utf8') }),
  signal: stop.signal,
});

for await (const { value } of consumer) {
  await producer.send({ topic: 'shop-shipments', value: `ship order ${value.number}` });
  // Saving the position last means that a crash after the send repeats this order.
  save(consumer.resumeToken());
  console.log(`shipped order ${value.number}`);
}
await client.close();
