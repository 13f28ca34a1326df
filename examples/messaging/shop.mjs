// Places an order and waits for its payment. Usage: node shop.mjs [1|2|3], the release of the shop to run.
import { randomUUID } from 'node:crypto';
import { connect } from '@millrace/client';
import { RegistryError, schemaRegistry } from '@millrace/client/registry';
import { orderV1, orderV2, orderV3, payment } from './schemas.mjs';

const releases = [
  { schema: orderV1, order: { item: 'teapot', cents: 2500 } },
  { schema: orderV2, order: { item: 'piano', cents: 450_000, isGift: true } },
  { schema: orderV3, order: { item: 'lamp', cents: '39.90' } },
];
const number = Number(process.argv[2] ?? 1);
const release = releases[number - 1];
if (release === undefined) throw new Error('the release must be 1, 2 or 3');

const gateway = process.env['GATEWAY'] ?? '127.0.0.1:9080';
const registry = schemaRegistry(gateway);
// An incompatible schema is rejected here, before any record is written with it.
const valueSerializer = await registry.serializer({ topic: 'orders', schema: release.schema }).catch((error) => {
  if (!(error instanceof RegistryError && error.status === 409)) throw error;
  console.log(`shop ${number}: may not start: ${error.message}`);
  process.exit();
});

const client = await connect(gateway);
/** @type {import('@millrace/client').Deserializer<import('./schemas.mjs').Payment>} */
const valueDeserializer = registry.deserializer({ readerSchema: payment });
console.log(`shop ${number}: ordering ${JSON.stringify(release.order)}`);
const id = randomUUID();
const { value } = await client.request(
  { topic: 'orders', key: id, value: { id, ...release.order } },
  { replyTopic: 'payments', valueSerializer, valueDeserializer },
);
console.log(`shop ${number}: the ${release.order.item} is ${value.status}`);
await client.close();
