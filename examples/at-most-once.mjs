// Sends a notification for each order at most once. A crash can lose a notification, but never repeats one.
//
// Usage: node at-most-once.mjs, then stop it with Ctrl-C or kill -9 and run it again.
import { existsSync, readFileSync, renameSync, writeFileSync } from 'node:fs';
import { connect } from '@millrace/client';
import { shopOrders } from './topics.mjs';

const file = 'at-most-once.token';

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
  // Saving the position first means that a crash before the send skips this order.
  save(consumer.resumeToken());
  await producer.send({ topic: 'shop-notifications', value: `thank you for order ${value.number}` });
  console.log(`notified order ${value.number}`);
}
await client.close();
