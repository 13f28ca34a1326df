// Serializes and deserializes with @confluentinc/schemaregistry, which has no Kafka client of its own.
// Usage: node confluent-serializers.mjs PACKAGES REGISTRY_URL DESCRIPTOR_SET
import { readFileSync } from 'node:fs';
import { createRequire } from 'node:module';
import { join } from 'node:path';
import { respondToAll } from './lines.mjs';

const [packages = '', url, descriptorSet = ''] = process.argv.slice(2);
const load = createRequire(join(packages, 'package.json'));
const confluent = load('@confluentinc/schemaregistry');
const protobuf = load('@bufbuild/protobuf');
const { FileDescriptorSetSchema } = load('@bufbuild/protobuf/wkt');
const files = protobuf.createFileRegistry(protobuf.fromBinary(FileDescriptorSetSchema, readFileSync(descriptorSet)));

/** @type {Record<string, string>} */
const classPrefixes = { AVRO: 'Avro', PROTOBUF: 'Protobuf', JSON: 'Json' };
/** A new client has empty caches, so every schema comes from the server. */
const registry = () => new confluent.SchemaRegistryClient({ baseURLs: [url] });

await respondToAll({
  async serialize({ topic, definition: { type, schema, references }, value, message = 'Order', mode = 'register' }) {
    const registers = mode === 'register' || mode === 'header';
    const isProtobuf = type === 'PROTOBUF';
    // The other serializers would infer a schema from the value, so their users register it first.
    if (registers && !isProtobuf) await registry().register(`${topic}-value`, { schemaType: type, schema, references });
    const serializer = new confluent[`${classPrefixes[type]}Serializer`](registry(), confluent.SerdeType.VALUE, {
      autoRegisterSchemas: registers && isProtobuf,
      useLatestVersion: mode === 'latest' || !isProtobuf,
      validate: true,
      ...(mode === 'header' && { schemaIdSerializer: confluent.HeaderSchemaIdSerializer }),
    });
    const descriptor = files.getMessage(`shop.${message}`);
    if (isProtobuf) serializer.registry.add(descriptor);
    /** @type {Record<string, Buffer>} */
    const headers = {};
    const bytes = await serializer.serialize(topic, isProtobuf ? protobuf.fromJson(descriptor, value) : value, headers);
    return { bytes: [...bytes], headers: Object.entries(headers).map(([name, header]) => [name, [...header]]) };
  },

  async deserialize({ topic, type, bytes, headers }) {
    const deserializer = new confluent[`${classPrefixes[type]}Deserializer`](registry(), confluent.SerdeType.VALUE, {
      validate: true,
    });
    const named = /** @type {[string, number[]][]} */ (headers).map(([name, header]) => [name, Buffer.from(header)]);
    const value = await deserializer.deserialize(topic, Buffer.from(bytes), Object.fromEntries(named));
    if (type !== 'PROTOBUF') return value;
    const json = protobuf.toJson(files.getMessage(value.$typeName), value, { useProtoFieldName: true });
    return json.price ? { ...json, price: { cents: Number(json.price.cents) } } : json;
  },
});
