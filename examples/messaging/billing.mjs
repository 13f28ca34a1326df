// Charges each order and publishes the result. Start it several times, and each order goes to one copy.
import { connect } from '@millrace/client';
import { schemaRegistry } from '@millrace/client/registry';
import { orderV1, payment } from './schemas.mjs';

const gateway = process.env['GATEWAY'] ?? '127.0.0.1:9080';
const client = await connect(gateway);
const registry = schemaRegistry(gateway);
for (const topic of ['orders', 'payments']) await client.admin.ensureTopic(topic);
// With this level, the shop and billing can be upgraded in any order.
await registry.setCompatibility('FULL_TRANSITIVE', 'orders-value');

// Whatever version an order was written with, it arrives in the shape of version 1.
/** @type {import('@millrace/client').Deserializer<import('./schemas.mjs').Order>} */
const valueDeserializer = registry.deserializer({ readerSchema: orderV1 });
const orders = client.queue({ group: 'billing', topics: ['orders'], from: 'beginning', valueDeserializer });
const payments = client.producer({ valueSerializer: await registry.serializer({ topic: 'payments', schema: payment }) });
process.once('SIGINT', () => orders.close());
console.log('billing is running');

await orders.run({
  // An order is acknowledged once its payment is stored, so after a crash it is handled again.
  async eachMessage({ value: { id, cents } }) {
    await payments.send({ topic: 'payments', key: id, value: { order_id: id, status: cents <= 10_000 ? 'PAID' : 'DECLINED' } });
  },
});
await client.close();
