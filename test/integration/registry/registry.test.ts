import { expect, test } from 'vitest';
import { registryLimits } from '../../../ts/services/registry/limits.js';
import { MemoryRegistry, readOptions } from '../../support/registry/memory-registry.js';
import { avroRecord } from '../../support/registry/rest.js';

test('of two concurrent schemas that fit version 1 but not each other, only one is registered', async () => {
  const registry = new MemoryRegistry();
  await registry.register('s', avroRecord('R'));
  const rival = (type: string) =>
    registry.register('s', avroRecord('R', { name: 'a', type: ['null', type], default: null }), type);
  expect(await Promise.allSettled([rival('int'), rival('string')])).toMatchObject([
    { value: { version: 2 } },
    { reason: { code: 409 } },
  ]);
});

test('a schema whose reference is deleted while it is checked is rejected', async () => {
  const registry = new MemoryRegistry();
  await registry.register('part', avroRecord('Part'));
  const registration = registry.register('s', {
    schema: '["Part"]',
    references: [{ name: 'Part', subject: 'part', version: 1 }],
  });
  await registry.methods.deleteSubject('part', false);
  await expect(registration).rejects.toThrow('is to a deleted version');
});

test('a schema that reaches two versions under one reference name is rejected', async () => {
  const registry = new MemoryRegistry();
  const protobuf = (text: string) => ({ schemaType: 'PROTOBUF', schema: `syntax = "proto3"; ${text}` }) as const;
  const money = (version: number) => ({ name: 'money.proto', subject: 'money', version });
  await registry.register('money', protobuf('message Money {}'));
  await registry.register('money', protobuf('message Money { int32 cents = 1; }'));
  await registry.register('user', { ...protobuf('import "money.proto"; message User { Money m = 1; }'), references: [money(1)] });
  const order = (version: number) => ({
    ...protobuf('import "money.proto"; import "user.proto"; message Order { Money m = 1; User u = 2; }'),
    references: [money(version), { name: 'user.proto', subject: 'user', version: 1 }],
  });
  await expect(registry.register('order', order(2))).rejects.toThrow('make them all use one version');
  await expect(registry.register('order', order(1))).resolves.toMatchObject({ version: 1 });
});

test('a graph of references with 2^40 paths costs work in proportion to its 80 schemas', async () => {
  const registry = new MemoryRegistry();
  for (let level = 0; level < 40; level++) {
    const below = level === 0 ? [] : [`A${level - 1}`, `B${level - 1}`];
    const references = below.map((name) => ({ name, subject: name, version: 1 }));
    const fields = below.map((name) => ({ name, type: name }));
    for (const name of [`A${level}`, `B${level}`]) await registry.register(name, { ...avroRecord(name, ...fields), references });
  }
  expect(Math.max(...registry.jobs)).toBeLessThan(80 * 200);
  expect(await registry.methods.subjectsUsing(1, true)).toHaveLength(79);
});

test("a flood from one client is throttled, and delays another's registration by a few jobs and a lookup by none", async () => {
  const registry = new MemoryRegistry();
  const { id } = await registry.register('s', { schema: '"int"' });
  const flood = Promise.all(
    Array.from({ length: 300 }, (_, index) => registry.register(`f${index}`, { schema: '[' }, 'flood').catch(({ code }) => code)),
  );
  await registry.methods.schema(id, readOptions);
  expect(registry.jobs).toHaveLength(1);
  await registry.register('s', { schema: '"long"' });
  expect(registry.jobs.length).toBeLessThan(12);
  expect(await flood).toEqual([...Array(256).fill(42201), ...Array(44).fill(42901)]);
  await expect(registry.register('f', { schema: '"int"' }, 'flood')).resolves.toMatchObject({ id });
});

test('an ID or GUID belongs to a subject until its version is permanently deleted', async () => {
  const registry = new MemoryRegistry();
  const { id, guid } = await registry.register('s', { schema: '"int"' });
  const has = (subject: string) => Promise.all([id, guid].map((key) => registry.methods.hasSchemaId({ subject, id: key })));
  expect(await has('other')).toEqual([false, false]);
  await registry.register('other', { schema: '"int"' });
  await registry.methods.deleteSubject('s', false);
  expect(await has('s')).toEqual([true, true]);
  await registry.methods.deleteSubject('s', true);
  expect([...(await has('s')), ...(await has('other'))]).toEqual([false, false, true, true]);
});

test('deleting a subject with more versions than fit into one update leaves only the last ID', async () => {
  const registry = new MemoryRegistry();
  await registry.methods.updateConfig('s', { compatibilityLevel: 'NONE' });
  const versions = Array.from({ length: 450 }, (_, index) => index + 1);
  for (const version of versions) await registry.register('s', avroRecord(`R${version}`));
  for (const isPermanent of [false, true]) expect(await registry.methods.deleteSubject('s', isPermanent)).toEqual(versions);
  expect([...registry.records.values()]).toEqual([{ kind: 'last-id', id: 450 }]);
  expect(registry.state.usage).toEqual({ subjects: 0, schemas: 0, size: 0 });
});

test('a full registry rejects new schemas, and still finds and deletes the others', async () => {
  const registry = new MemoryRegistry();
  const stored = await registry.register('s', { schema: '"int"' });
  const schema = ' '.repeat(registryLimits.capacity);
  registry.state.apply(
    { kind: 'schema', id: 9, guid: '', digest: '', normalizedDigest: '', schemaType: 'AVRO', schema },
    undefined,
  );
  await expect(registry.register('s', { schema: '"long"' })).rejects.toThrow('The registry is full');
  expect(await registry.register('s', { schema: '"int"' })).toEqual(stored);
  expect(await registry.methods.deleteSubject('s', false)).toEqual([1]);
});
