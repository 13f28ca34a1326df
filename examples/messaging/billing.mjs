// Charges each order and replies with the payment. Start it several times, and the copies share the partitions.
import { connect, defineTopic } from '@millrace/client';
import { schemaRegistry } from '@millrace/client/registry';
import { orderV1, payment } from './schemas.mjs';

const gateway = process.env['GATEWAY'] ?? '127.0.0.1:9080';
const client = await connect(gateway);
const registry = schemaRegistry(gateway);
// With this level, the shop and billing can be upgraded in any order.
await registry.setCompatibility('FULL_TRANSITIVE', 'orders-value');

// Whatever version an order was written with, it arrives in the shape of version 1.
/** @type {import('@millrace/client').Deserializer<import('./schemas.mjs').Order>} */
const valueDeserializer = registry.deserializer({ readerSchema: orderV1 });
const orders = defineTopic('orders', { valueDeserializer });
const payments = defineTopic('payments', { valueSerializer: await registry.serializer({ topic: 'payments', schema: payment }) });

const server = client.serve({ topic: orders, group: 'billing', replyTopics: [payments] }, ({ value: { id, cents } }) => ({
  order_id: id,
  status: cents <= 10_000 ? 'PAID' : 'DECLINED',
}));
process.once('SIGINT', () => client.close());
await server.ready();
console.log('billing is running');
