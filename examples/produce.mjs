// Writes orders to a topic, one record each.
//
// Usage: node produce.mjs [COUNT]
import { connect } from '@millrace/client';
import { shopOrders } from './topics.mjs';

const count = Number(process.argv[2] ?? 10);
const client = await connect(process.env['GATEWAY'] ?? '127.0.0.1:9080');
const producer = client.producer();

// `write` does not wait for an acknowledgement, so records are batched. It returns a promise only when the producer's buffer
// is full.
for (let number = 1; number <= count; number++) {
  // Records with the same key go to the same partition and keep their order.
  await producer.write({ topic: shopOrders, key: `customer ${number % 3}`, value: { number, sum: number * 10 } });
}
await producer.flush();

// `send` waits for the acknowledgement, which gives the record's partition, offset and durability. `fsync` means that it is
// on stable media.
const { partition, offset, durability } = await producer.send({
  topic: shopOrders,
  key: 'customer 0',
  value: { number: 0, sum: 0 },
});
console.log(`${count + 1} orders acknowledged; the last is at offset ${offset} of partition ${partition} (${durability})`);
await client.close();
