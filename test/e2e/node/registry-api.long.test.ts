import { auditTopic } from '@millrace/protocol/internal-topics';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import type { RegisteredSchema } from '../../../ts/model/schema-registry.js';
import { removeDirectoriesAfterwards } from '../../support/directory.js';
import { metricsOf, totalOf } from '../../support/metrics.js';
import { killAll, type RunningNode } from '../../support/node-process.mjs';
import { avroRecord, RegistryRest } from '../../support/registry/rest.js';
import { aclOf, setAcls } from '../../support/security/kafka-acls.js';
import { connectAs, startSecuredNode } from '../../support/security/secured-node.js';
import { rest, tokenFor, userAuth } from '../../support/security/web-clients.js';

removeDirectoriesAfterwards();
afterAll(killAll);

let node: RunningNode;
let auth: { readonly token: string };
let registry: RegistryRest;

beforeAll(async () => {
  node = await startSecuredNode();
  auth = await tokenFor(node.url, userAuth('admin'));
  registry = new RegistryRest(node.url, auth);
});

const required = (name: string, type = 'int') => ({ name, type });
const optional = (name: string) => ({ name, type: 'int', default: 0 });
const proto = (body: string) => ({ schemaType: 'PROTOBUF', schema: `syntax = "proto3"; ${body}` });
const referencing = (name: string, subject: string, version = 1) => ({ references: [{ name, subject, version }] });

test('a registered schema is found by ID, GUID, version and content, and other subjects share its ID', async () => {
  expect(await registry.ok('GET /subjects')).toEqual([]);
  const content = avroRecord('Order', required('id'));
  const stored = await registry.register('orders-value', content);
  expect(stored).toMatchObject({ ...content, id: 1, version: 1, subject: 'orders-value', schemaType: 'AVRO' });
  const indented = { schema: JSON.stringify(JSON.parse(content.schema), null, 2), schemaType: null, references: [] };
  expect(await registry.register('orders-value', indented)).toEqual(stored);
  expect(await registry.ok('POST /subjects/orders-value', indented)).toEqual(stored);
  for (const version of ['1', 'latest', '-1'])
    expect(await registry.ok(`GET /subjects/orders-value/versions/${version}`)).toEqual(stored);
  for (const key of ['ids/1', `guids/${stored.guid}`]) expect(await registry.ok(`GET /schemas/${key}`)).toMatchObject(content);
  expect(await registry.ok('GET /schemas/ids/1/schema')).toEqual(JSON.parse(content.schema));
  for (const subject of ['a/b c', '__proto__']) expect(await registry.register(subject, content)).toMatchObject({ id: 1 });
  expect(await registry.ok('GET /schemas/ids/1/subjects')).toEqual(['__proto__', 'a/b c', 'orders-value']);
  expect(await registry.ok('GET /subjects/?offset=1&limit=1')).toEqual(['a/b c']);
  expect(await registry.ok('GET /schemas?subjectPrefix=ord&latestOnly=True')).toEqual([stored]);
});

test.each([
  ['GET /subjects/missing/versions', 40401, undefined],
  ['GET /subjects/errors/versions/2', 40402, undefined],
  ['GET /schemas/ids/99999', 40403, undefined],
  ['POST /subjects/errors', 40403, { schema: '"bytes"' }],
  ['POST /subjects/missing', 40401, { schema: '"bytes"' }],
  ['GET /config/errors', 40408, undefined],
  ['GET /mode/errors', 40409, undefined],
  ['POST /subjects/errors/versions', 409, { schema: '{}', schemaType: 'JSON' }],
  ['POST /subjects/errors/versions', 42201, { schema: '{' }],
  ['POST /subjects/errors/versions', 42201, { schema: '"int"', ...referencing('a', 'missing') }],
  ['GET /subjects/errors/versions/0', 42202, undefined],
  ['PUT /config', 42203, { compatibility: 'SIDEWAYS' }],
  ['PUT /config', 42203, { defaultRuleSet: {} }],
  ['PUT /mode', 42204, { mode: 'OFF' }],
  ['PUT /mode', 42205, { mode: 'IMPORT' }],
  ['POST /subjects/errors/versions', 42205, { schema: '"long"', id: 77 }],
  ['POST /subjects/a%00b/versions', 42208, { schema: '"int"' }],
  ['POST /subjects/errors/versions', 42209, { schema: `"${'a'.repeat(600_000)}"` }],
  ['GET /exporters', 404, undefined],
  ['DELETE /subjects', 405, undefined],
])('%s fails with the code %d', async (request, code, json) => {
  await registry.register('errors', { schema: '"int"' });
  expect(await registry.errorCode(request, json)).toBe(code);
});

test("Confluent's content type is accepted and returned, and that of a form is rejected", async () => {
  const type = 'application/vnd.schemaregistry.v1+json';
  const post = async (sent: string, accept: string) => {
    const headers = { authorization: `Bearer ${auth.token}`, 'content-type': sent, accept };
    const body = JSON.stringify({ schema: '"int"' });
    const response = await fetch(`${node.url}/registry/subjects/types/versions`, { method: 'POST', headers, body });
    return [response.status, response.headers.get('content-type')];
  };
  expect(await post(type, '*/*')).toEqual([200, type]);
  expect(await post(type, 'application/json')).toEqual([200, 'application/json']);
  expect(await post('text/plain', '*/*')).toEqual([415, type]);
});

test('an Avro primitive is the same schema as a name and as an object', async () => {
  const stored = await registry.register('primitive', { schema: '{"type": "string"}' });
  expect(stored.schema).toBe('"string"');
  expect(await registry.register('primitive', { schema: '"string"' })).toEqual(stored);
});

test('an incompatible schema is rejected with the field and the rule, and counted', async () => {
  const count = async () =>
    totalOf('millrace_registry_incompatible_schemas_total', await metricsOf(node.url, { authorization: `Bearer ${auth.token}` }));
  await registry.register('users', avroRecord('User'));
  const [before, next] = [await count(), avroRecord('User', required('age'))];
  const reason = expect.stringContaining('READER_FIELD_MISSING_DEFAULT_VALUE at age');
  expect(await registry.send('POST /subjects/users/versions', next)).toEqual({
    status: 409,
    body: { error_code: 409, message: reason },
  });
  const check = 'POST /compatibility/subjects/users/versions/latest';
  expect(await registry.ok(check, next)).toEqual({ is_compatible: false });
  expect(await registry.ok(`${check}?verbose=true`, next)).toEqual({ is_compatible: false, messages: [reason] });
  expect(await count()).toBe(before + 1);
});

test.each([
  ['NONE', [true, true, true, true]],
  ['BACKWARD', [false, true, true, true]],
  ['BACKWARD_TRANSITIVE', [false, false, true, true]],
  ['FORWARD', [true, true, false, true]],
  ['FORWARD_TRANSITIVE', [true, true, false, false]],
  ['FULL', [false, true, false, true]],
  ['FULL_TRANSITIVE', [false, false, false, false]],
])('the level %s checks its directions and versions', async (level, verdicts) => {
  expect(await registry.ok(`PUT /config/${level}`, { compatibility: level })).toEqual({ compatibility: level });
  await registry.register(level, avroRecord('R', required('a'), required('b')));
  await registry.register(level, avroRecord('R', required('a'), optional('b'), optional('c')));
  const candidates = ['abd', 'abc', 'b', 'a'].map((names) => avroRecord('R', ...[...names].map((name) => required(name))));
  const results = await Promise.all(
    candidates.map((each) => registry.ok(`POST /compatibility/subjects/${level}/versions`, each)),
  );
  expect(results).toEqual(verdicts.map((verdict) => ({ is_compatible: verdict })));
});

test("a subject's settings override those of the registry, except for READONLY_OVERRIDE", async () => {
  await registry.ok('PUT /config', { compatibility: 'FULL' });
  await registry.ok('PUT /config/own', { normalize: true });
  expect(await registry.ok('GET /config/own?defaultToGlobal=true')).toEqual({ compatibilityLevel: 'FULL', normalize: true });
  expect(await registry.ok('DELETE /config')).toEqual({ compatibilityLevel: 'FULL' });
  expect(await registry.ok('GET /config')).toEqual({ compatibilityLevel: 'BACKWARD' });
  await registry.ok('PUT /mode', { mode: 'READONLY' });
  expect(await registry.errorCode('POST /subjects/own/versions', { schema: '"int"' })).toBe(42205);
  await registry.ok('PUT /mode/own', { mode: 'READWRITE' });
  const stored = await registry.register('own', { schema: '"int"' });
  await registry.ok('PUT /mode', { mode: 'READONLY_OVERRIDE' });
  expect(await registry.errorCode('DELETE /subjects/own')).toBe(42205);
  expect(await registry.register('own', { schema: '"int"' })).toEqual(stored);
  await registry.ok('DELETE /mode');
});

test('a new optional JSON property is rejected with an example, and accepted under the lenient policy', async () => {
  const object = (properties: object) => ({ schemaType: 'JSON', schema: JSON.stringify({ type: 'object', properties }) });
  await registry.register('json', object({}));
  const next = object({ email: { type: 'string' }, age: true });
  await expect(registry.register('json', next)).rejects.toThrow(
    /PROPERTY_ADDED_TO_OPEN_CONTENT_MODEL at email.*LENIENT.*email\\":1/,
  );
  await registry.ok('PUT /config/json', { compatibilityPolicy: 'LENIENT' });
  const stored = await registry.register('json', next);
  const reordered = object({ age: true, email: { type: 'string' } });
  expect(await registry.errorCode('POST /subjects/json', reordered)).toBe(40403);
  expect(await registry.ok('POST /subjects/json?normalize=true', reordered)).toEqual(stored);
});

test('a Protobuf schema with a reference and a built-in import is the same as text and with format=serialized', async () => {
  await registry.register('shop/item.proto', proto('package shop; message Item { string name = 1; }'));
  const imports = 'import "shop/item.proto"; import "google/type/money.proto";';
  const content = {
    ...proto(`${imports} message Cart { shop.Item item = 1; google.type.Money total = 2; }`),
    ...referencing('shop/item.proto', 'shop/item.proto', -1),
  };
  const stored = await registry.register('carts', content);
  expect(stored.references).toMatchObject([{ version: 1 }]);
  const { schema } = await registry.ok<RegisteredSchema>(`GET /schemas/ids/${stored.id}?format=serialized`);
  expect(Buffer.from(schema, 'base64').toString()).toContain('.google.type.Money');
  expect(await registry.register('carts', { ...content, schema })).toEqual(stored);
});

test('a referenced version cannot be deleted, and a change in it counts for compatibility', async () => {
  await registry.ok('PUT /config/address', { compatibility: 'NONE' });
  for (const type of ['int', 'string']) await registry.register('address', avroRecord('Address', required('zip', type)));
  const person = (version: number) => ({
    ...avroRecord('Person', required('home', 'Address')),
    ...referencing('Address', 'address', version),
  });
  const { id } = await registry.register('person', person(1));
  await expect(registry.register('person', person(2))).rejects.toThrow('TYPE_MISMATCH at home.zip');
  expect(await registry.ok('GET /subjects/address/versions/1/referencedby')).toEqual([id]);
  expect(await registry.errorCode('DELETE /subjects/address')).toBe(42206);
  await registry.ok('DELETE /subjects/person');
  expect(await registry.ok('DELETE /subjects/address')).toEqual([1, 2]);
  expect(await registry.errorCode('DELETE /subjects/address?permanent=true')).toBe(42206);
});

test('a soft delete keeps the ID readable, and after a permanent delete the ID is not used again', async () => {
  await registry.register('gone', avroRecord('Gone'));
  const content = avroRecord('Gone', optional('a'));
  const { id } = await registry.register('gone', content);
  expect(await registry.errorCode('DELETE /subjects/gone/versions/2?permanent=true')).toBe(40407);
  expect(await registry.ok('DELETE /subjects/gone/versions/latest')).toBe(2);
  expect(await registry.errorCode('DELETE /subjects/gone/versions/2')).toBe(40406);
  expect(await registry.ok('GET /subjects/gone/versions')).toEqual([1]);
  expect(await registry.ok('GET /subjects/gone/versions?deleted=true')).toEqual([1, 2]);
  expect(await registry.ok(`GET /schemas/ids/${id}`)).toMatchObject(content);
  expect(await registry.register('gone', content)).toMatchObject({ id, version: 3 });
  expect(await registry.errorCode('DELETE /subjects/gone?permanent=true')).toBe(40405);
  expect(await registry.ok('DELETE /subjects/gone')).toEqual([1, 3]);
  expect(await registry.errorCode('DELETE /subjects/gone')).toBe(40404);
  expect(await registry.ok('GET /subjects')).not.toContain('gone');
  expect(await registry.ok('DELETE /subjects/gone?permanent=true')).toEqual([1, 2, 3]);
  expect(await registry.errorCode(`GET /schemas/ids/${id}`)).toBe(40403);
  expect(await registry.register('gone', content)).toMatchObject({ id: id + 1, version: 1 });
});

test('an import keeps ID, GUID and version, overwrites nothing, and later IDs are higher', async () => {
  await registry.ok('PUT /mode/moved', { mode: 'IMPORT' });
  const row = { ...avroRecord('Moved'), id: 5000, version: 7, guid: '01234567-89ab-cdef-0123-456789abcdef', deleted: true };
  for (let repeat = 0; repeat < 2; repeat++) expect(await registry.register('moved', row)).toMatchObject(row);
  for (const conflict of [{ id: 5000 }, { id: 4000, version: 7 }, { id: 4000, guid: row.guid }, {}])
    expect(await registry.errorCode('POST /subjects/moved/versions', { ...avroRecord('Other'), ...conflict })).toBe(42205);
  await registry.ok('DELETE /mode/moved');
  expect(await registry.register('moved', avroRecord('Other'))).toMatchObject({ id: 5001, version: 8 });
});

test('metadata and rules carry over to the next version, and a serializer that sends none finds them', async () => {
  const contract = { metadata: { properties: { major: '1' } }, ruleSet: { domainRules: [{ name: 'encrypt' }] } };
  const first = await registry.register('contract', { ...avroRecord('Contract'), ...contract });
  expect(await registry.register('contract', avroRecord('Contract'))).toEqual(first);
  expect(await registry.register('contract', avroRecord('Contract', optional('a')))).toMatchObject(contract);
  await registry.register('contract', { ...avroRecord('Contract'), metadata: { properties: { major: '2' } } });
  expect(await registry.ok('GET /subjects/contract/metadata?key=major&value=1')).toMatchObject({ version: 2 });
});

describe('a user with a password who may only write to one topic', () => {
  let alice: RegistryRest;
  let secret: RegisteredSchema;

  beforeAll(async () => {
    await setAcls(await connectAs(node.kafka, 'admin'), [aclOf('topic', 'mine', 'write')]);
    alice = new RegistryRest(node.url, userAuth('alice'));
    await registry.register('shared', avroRecord('Shared'));
    await registry.register('mine-value', { schema: '["Shared"]', ...referencing('Shared', 'shared') });
    secret = await registry.register('shared', avroRecord('Shared', optional('salary')));
  });

  test("reads that topic's subjects and the versions that they reference, and learns nothing else", async () => {
    expect(await alice.ok('GET /subjects')).toEqual(['mine-value']);
    const { id } = await alice.ok<RegisteredSchema>('GET /subjects/shared/versions/1');
    expect(await alice.ok(`GET /schemas/ids/${id}/subjects`)).toEqual([]);
    for (const version of [2, 3, 'latest']) expect(await alice.errorCode(`GET /subjects/shared/versions/${version}`)).toBe(40301);
    const denied = await alice.send(`GET /schemas/ids/${secret.id}`);
    expect(denied).toMatchObject({ status: 403, body: { message: expect.not.stringContaining('shared') } });
    expect(await new RegistryRest(node.url).errorCode('GET /subjects')).toBe(401);
  });

  test.each([2, -1])('cannot gain access to version %d of another subject by referencing it', async (version) => {
    const content = { schema: '["Shared"]', ...referencing('Shared', 'shared', version) };
    for (const path of ['/subjects/mine-key/versions', '/compatibility/subjects/mine-value/versions'])
      expect(await alice.errorCode(`POST ${path}`, content)).toBe(40301);
  });

  test('has a registration recorded in the audit log', async () => {
    const { id } = await alice.register('mine-key', avroRecord('Key'));
    const events = async () => {
      const { body } = await rest(node.url, auth, `GET /api/v1/topics/${auditTopic}/partitions/0/records?limit=1000`);
      return (body as { records: { value: { text: string } }[] }).records.map(({ value }) => JSON.parse(value.text));
    };
    const event = { principal: 'User:alice', change: 'register-schema', details: { subject: 'mine-key', id, version: 1 } };
    await expect.poll(events, { timeout: 30_000 }).toContainEqual(expect.objectContaining(event));
  });
});
