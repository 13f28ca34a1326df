import { join } from 'node:path';
import { connect } from '@millrace/client';
import type { Offset } from '@millrace/protocol/offset';
import { batchOf } from '@millrace/protocol/records/build';
import { stepsMax } from '@millrace/protocol/schemas/source';
import { afterEach, expect, test, vi } from 'vitest';
import { schemasTopic } from '../../../ts/model/schema-registry.js';
import { eagerCleaner } from '../../support/compacted-topic.js';
import { newDirectory, removeDirectoriesAfterwards } from '../../support/directory.js';
import { metricsOf, totalOf } from '../../support/metrics.js';
import { killAll, startNode } from '../../support/node-process.mjs';
import { type Given, sourceWith } from '../../support/registry/formats.js';
import { hostileCases } from '../../support/registry/hostile-schemas.js';
import { MemoryRegistry } from '../../support/registry/memory-registry.js';
import { avroRecord, RegistryRest } from '../../support/registry/rest.js';

removeDirectoriesAfterwards();
afterEach(killAll);
vi.setConfig({ testTimeout: 300_000 });

interface RegistryNode {
  readonly gateway: string;
  readonly registry: RegistryRest;
  metric(name: string): Promise<number>;
  restart(): Promise<RegistryNode>;
}

async function start(directory: string): Promise<RegistryNode> {
  const node = await startNode(join(directory, 'data'), eagerCleaner);
  return {
    gateway: node.gateway,
    registry: new RegistryRest(node.url),
    metric: async (name: string) => totalOf(`millrace_${name}`, await metricsOf(node.url)),
    restart: () => node.kill('SIGKILL').then(() => start(directory)),
  };
}

test('schemas, deletions, settings and the last ID survive compaction and a kill', async () => {
  const { registry, metric, restart } = await start(await newDirectory());
  await registry.register('part', avroRecord('Part'));
  await registry.register('whole', { schema: '["Part"]', references: [{ name: 'Part', subject: 'part', version: 1 }] });
  await registry.register('hidden', avroRecord('Hidden'));
  await registry.ok('DELETE /subjects/hidden');
  for (const compatibility of ['NONE', 'FULL']) await registry.ok('PUT /config/part', { compatibility });
  await registry.ok('PUT /mode/whole', { mode: 'READONLY' });
  // These fill a segment of 16 MiB, which the cleaner may compact a minute later.
  for (let round = 0; round < 40; round++) {
    await registry.register('filler', avroRecord('Filler', { name: 'a', type: 'int', doc: 'x'.repeat(500_000) }));
    for (const permanent of [false, true]) await registry.ok(`DELETE /subjects/filler?permanent=${permanent}`);
  }
  const paths = ['/schemas?deleted=true', '/config/part', '/mode/whole', '/subjects/part/versions/1/referencedby'];
  const before = await Promise.all(paths.map((path) => registry.ok(`GET ${path}`)));
  await expect.poll(() => metric('cleaner_removed_records_total'), { timeout: 200_000, interval: 1000 }).toBeGreaterThan(100);

  const { registry: restarted } = await restart();
  expect(await restarted.errorCode('GET /schemas/ids/43')).toBe(40403);
  expect(await Promise.all(paths.map((path) => restarted.ok(`GET ${path}`)))).toEqual(before);
  expect(await restarted.register('next', avroRecord('Next'))).toMatchObject({ id: 44 });
});

/** Writes a registry's records in large batches, which takes far fewer syncs than registering each schema. */
async function importRecords(gateway: string, { records }: MemoryRegistry): Promise<void> {
  const client = await connect(gateway);
  const all = [...records].map(([key, value]) => ({
    timestamp: Date.now(),
    key: Buffer.from(key),
    value: Buffer.from(JSON.stringify(value)),
    headers: [],
  }));
  for (let offset = 0; offset < all.length; offset += 1000) {
    const batches = batchOf(all.slice(offset, offset + 1000), { baseOffset: offset as Offset });
    await client.admin.importBatches({ topic: schemasTopic, partition: 0, expectedEndOffset: offset, batches });
  }
  await client.close();
}

test('a node loads 20,000 subjects without parsing a schema, and serves them', async () => {
  const model = new MemoryRegistry();
  const contentOf = (index: number) => avroRecord(`R${index}`, ...[...'abcdefghij'].map((name) => ({ name, type: 'long' })));
  for (let index = 1; index <= 20_000; index++) await model.register(`topic-${index}-value`, contentOf(index));
  const first = await start(await newDirectory());
  // This creates the topic.
  expect(await first.registry.errorCode('GET /schemas/ids/1')).toBe(40403);
  await importRecords(first.gateway, model);

  const { registry, metric } = await first.restart();
  expect(await registry.ok('GET /schemas/ids/20000')).toMatchObject(contentOf(20_000));
  for (const listing of ['subjects', 'schemas?latestOnly=true'])
    expect(await registry.ok(`GET /${listing}`)).toHaveLength(20_000);
  expect([await metric('registry_subjects'), await metric('registry_work_steps_total')]).toEqual([20_000, 0]);
  expect(await registry.register('topic-7-value', avroRecord('R7'))).toMatchObject({ id: 20_001, version: 2 });
});

test('all hostile schemas at once neither restart the service nor stop it from serving lookups', async () => {
  const { registry, metric } = await start(await newDirectory());
  const { id } = await registry.register('innocent', avroRecord('Innocent'));
  let pendingCount = hostileCases.length;
  const attacks = hostileCases.map(async ({ type, schema, earlier }, index) => {
    const bodyOf = (given: Given) => ({ schemaType: type, schema: sourceWith(given).text });
    await registry.send(`POST /subjects/${index}/versions`, bodyOf(earlier));
    const { body } = await registry.send(`POST /compatibility/subjects/${index}/versions?verbose=true`, bodyOf(schema));
    pendingCount--;
    return JSON.stringify(body).replace('"is_compatible":true', 'accepted');
  });
  let lookupCount = 0;
  for (; pendingCount > 0; lookupCount++) await registry.ok(`GET /schemas/ids/${id}`);
  expect(await Promise.all(attacks)).toEqual(hostileCases.map(({ outcome }) => expect.stringContaining(outcome)));
  expect(lookupCount).toBeGreaterThan(3);
  expect(await metric('registry_work_steps_total')).toBeLessThan(hostileCases.length * stepsMax);
  expect(await metric('service_restarts_total')).toBe(0);
});
