import { spawnSync } from 'node:child_process';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { inspect } from 'node:util';
import { schemaTypes } from '@millrace/client/internal/registry/schema';
import { type SchemaDefinition, type SchemaRegistry, schemaRegistry } from '@millrace/client/registry';
import { afterAll, beforeAll, expect, test, vi } from 'vitest';
import { commandsAt, jsonLinesOf } from '../../support/cli/command.js';
import { root } from '../../support/cli/command-wrapper.js';
import { reserveHost } from '../../support/cluster-process.mjs';
import { newDirectory, removeDirectoriesAfterwards } from '../../support/directory.js';
import { killAll } from '../../support/node-process.mjs';
import { countersSchema, order, orderSchema, schemaFile } from '../../support/order-schemas.js';
import { adminOf, initSecure, millrace, startInitialized } from '../../support/security/init.js';

// The schema commands and the registry client, on a node with TLS, logins and ACLs.

let directory: string;
let gateway: string;
let ssl: { ca: string };
let registry: SchemaRegistry;

const schema = (line: string) => millrace('schema', ...line.split(' '));

function fileWith(name: string, content: string | object): string {
  writeFileSync(join(directory, name), typeof content === 'string' ? content : JSON.stringify(content));
  return join(directory, name);
}

vi.setConfig({ testTimeout: 180_000 });
removeDirectoriesAfterwards();
afterAll(killAll);
afterAll(() => void vi.unstubAllEnvs());
beforeAll(async () => {
  directory = await newDirectory();
  const [node, host] = [join(directory, 'node'), await reserveHost()];
  await initSecure(node, '--host', host, '--kafka-port', '19492', '--gateway-port', '19480');
  const { ca, secret } = adminOf(node);
  [gateway, ssl] = [`https://${host}:19480`, { ca }];
  const variables = { BOOTSTRAP: gateway, SSL_CA: join(node, 'ca.pem'), USER: 'admin', PASSWORD: secret };
  for (const [name, value] of Object.entries(variables)) vi.stubEnv(`MILLRACE_${name}`, value);
  await startInitialized(node, '--kafka', `SASL_SSL://${host}:19492`, '--gateway', gateway);
  // Nothing listens at the first address.
  registry = schemaRegistry([`${host}:1`, gateway], { ssl, auth: { username: 'admin', password: secret } });
});

test('a subject is registered, checked, compared, locked and deleted', async () => {
  const [first, second] = [fileWith('1.avsc', countersSchema('a').schema), fileWith('2.json', countersSchema('a', 'b').schema)];
  const breaking = fileWith('3.avsc', { type: 'record', name: 'Counters', fields: [{ name: 'total', type: 'int' }] });
  expect(await schema('list')).toContain('no subjects');
  expect(await schema(`check a/b ${first}`)).toMatch(/^compatible/);
  expect(await schema(`register a/b ${first}`)).toBe('a/b version 1 has schema ID 1\n');
  await schema(`register a/b ${second}`);
  await expect(schema(`check a/b ${breaking}`)).rejects.toThrow(/^not compatible with a\/b at the level BACKWARD\n.*total/);
  await expect(schema(`register a/b ${breaking}`)).rejects.toThrow('total');
  expect(await schema('list --tsv')).toBe('a/b\t2\t2\tAVRO\n');
  expect(await schema('list a/b --tsv')).toBe('a/b\t1\t1\tAVRO\na/b\t2\t2\tAVRO\n');
  for (const line of ['get a/b 1', 'get --id 1']) expect(JSON.parse(await schema(line))).toEqual(countersSchema('a').schema);
  expect(await schema('diff a/b')).toMatch(/^\+ +"name": "b",$/m);

  expect(await schema('compatibility a/b --set NONE')).toBe('NONE\n');
  expect(await schema('compatibility')).toBe('BACKWARD\n');
  await schema('mode a/b --set READONLY');
  await expect(schema(`register a/b ${breaking}`)).rejects.toThrow(/read-?only/i);
  expect(await schema('mode a/b --set default')).toBe('READWRITE\n');
  await schema(`register a/b ${breaking}`);

  expect(await schema('delete a/b latest')).toBe('deleted a/b version 3\n');
  expect(await schema('delete a/b')).toBe('deleted a/b versions 1, 2\n');
  await schema('get --id 1');
  await schema('delete a/b --permanent');
  await expect(schema('get --id 1')).rejects.toThrow('see millrace schema list');
});

test.each(schemaTypes)('%s: produce encodes keys and values, and stops at a line that does not fit', async (type) => {
  const { out, run } = commandsAt(gateway);
  const [reference] = (await orderSchema(registry, type)).references;
  await schema(`register ${type}-value ${schemaFile('order', type)} --reference ${reference?.name}=${reference?.subject}:1`);
  await registry.register(`${type}-key`, { type: 'AVRO', schema: '"int"' });
  const produce = ['produce', type, '--partition', '0', '--subject', `${type}-value`, '--key-subject', `${type}-key`];
  const input = `7|${JSON.stringify(order)}\n7|null\n8|${JSON.stringify({ ...order, item: 5 })}\n`;
  expect(await run([...produce, '-K', '|'], input)).toMatchObject({
    status: 1,
    stderr: expect.stringMatching(/line 3: .*item: /),
  });
  await out([...produce, '--json'], JSON.stringify({ key: 9, value: order }));
  const consume = ['consume', type, '--from', 'beginning', '--max', '3', '--json'];
  expect(jsonLinesOf(await out(consume))).toMatchObject([
    { decodedKey: 7, decodedValue: order },
    { decodedKey: 7, value: null },
    { decodedKey: 9, decodedValue: order },
  ]);
  expect(await out([...consume, '--raw'])).not.toContain('decoded');
});

const price = { type: 'bytes', logicalType: 'decimal', precision: 10, scale: 2 };

test("produce and consume use the text of Avro's logical types", async () => {
  const { out } = commandsAt(gateway);
  const fields = [
    { name: 'price', type: price },
    { name: 'at', type: { type: 'long', logicalType: 'timestamp-micros' } },
  ];
  await registry.register('sales-value', { type: 'AVRO', schema: { type: 'record', name: 'Sale', fields } });
  const sale = { price: '19.99', at: '2024-01-31T23:59:59.000001Z' };
  await out(['produce', 'sales', '--subject', 'sales-value'], JSON.stringify(sale));
  const consumed = await out(['consume', 'sales', '--from', 'beginning', '--max', '1', '--json']);
  expect(jsonLinesOf(consumed)).toMatchObject([{ decodedValue: sale }]);
});

test('the compiler accepts deserialized values as the generated types, and rejects other values', async () => {
  const fields = [{ name: 'item', type: ['null', 'long', 'bytes', { type: 'array', items: ['null', 'Order'] }] }];
  const item = { type: 'array', items: [{ const: 'a' }, { oneOf: [{ $ref: '#' }, { type: 'null' }] }] };
  const cases: [SchemaDefinition, object][] = [
    [
      { type: 'AVRO', schema: { type: 'record', name: 'Order', fields } },
      { item: [null, { item: 1n }, { item: Uint8Array.of(1) }] },
    ],
    [
      { type: 'JSON', schema: { title: 'Order', type: 'object', properties: { item, 'a-b': true } } },
      { item: ['a', { 'a-b': 1 }] },
    ],
    [await orderSchema(registry, 'PROTOBUF'), {}],
    [{ type: 'AVRO', schema: { type: 'record', name: 'Order', fields: [{ name: 'item', type: price }] } }, { item: '19.99' }],
  ];
  for (const type of schemaTypes) cases.push([await orderSchema(registry, type), order]);
  const files: string[] = [];
  for (const [index, [definition, value]] of cases.entries()) {
    const { serialize, deserialize } = await registry.serde({ subject: `types-${index}`, schema: definition });
    const literal = inspect(deserialize(serialize(value)), { depth: null }).replace(
      /Uint8Array\(1\) (\[ 1 \])/,
      'new Uint8Array($1)',
    );
    const uses = `const good: Order = ${literal};\n// @ts-expect-error\nconst bad: Order = { ...good, item: 5 };\n`;
    files.push(fileWith(`types-${index}.ts`, (await schema(`types types-${index}`)) + uses));
  }
  const compilerOptions = {
    strict: true,
    noEmit: true,
    allowUnreachableCode: false,
    target: 'es2022',
    lib: ['es2022'],
    types: [],
  };
  const compiler = [join(root, 'node_modules/.bin/tsc'), '-p', fileWith('tsconfig.json', { compilerOptions, files })];
  expect(spawnSync(process.execPath, compiler, { encoding: 'utf8' })).toMatchObject({ status: 0, stdout: '' });
});

test('the client replaces a rejected token, and a denial is not taken for an unknown schema', async () => {
  const tokens = ['expired', /^\S+\.\S+\.\S+$/m.exec(await millrace('token', 'create'))?.[0]];
  const renewing = schemaRegistry(gateway, { ssl, auth: { token: () => tokens.shift() ?? '' } });
  const serialize = await renewing.serializer({ topic: 'secret', schema: countersSchema('secret') });
  await expect(schemaRegistry(gateway, { ssl }).listSubjects()).rejects.toMatchObject({ code: 'authentication-failed' });

  await millrace('user', 'create', 'eve', '--new-password-file', fileWith('password', 'pässword-of-eve'));
  const { prepare } = schemaRegistry(gateway, { ssl, auth: { username: 'eve', password: 'pässword-of-eve' } }).deserializer();
  const records = [{ topic: 'secret', key: null, value: serialize({}), headers: [] }];
  await expect(prepare(records, 'value')).rejects.toMatchObject({ status: 403 });
});

test("a record with the ID of another tenant's schema fails alone", async () => {
  const own = await registry.serializer({ topic: 'own', schema: countersSchema('own') });
  const foreign = await registry.serializer({ topic: 'foreign', schema: countersSchema('foreign') });
  const token = /^\S+\.\S+\.\S+$/m.exec(await millrace('token', 'create', '--read-topic', 'own'))?.[0] ?? '';
  const deserialize = schemaRegistry(gateway, { ssl, auth: { token } }).deserializer();
  await deserialize.prepare(
    [foreign({}), own({})].map((value) => ({ topic: 'own', key: null, value, headers: [] })),
    'value',
  );
  expect(() => deserialize(foreign({}))).toThrow('may not read');
  expect(deserialize(own({}))).toEqual({ own: 0 });
});
