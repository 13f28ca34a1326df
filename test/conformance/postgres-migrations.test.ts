import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, onTestFailed, onTestFinished, test } from 'vitest';
import { killWorkers, type RunningWorker, startWorker } from '../support/connect.js';
import { newDirectory, removeDirectoriesAfterwards } from '../support/directory.js';
import { killAll, startNode } from '../support/node-process.mjs';
import { useDatabases } from '../support/postgres/database.js';
import { type Migration, RandomTable } from '../support/postgres/random-table.js';
import { testSeed as seed } from '../support/random-runs.js';

// Random migrations of a source table and its copy, with a real worker between them. TEST_SEED selects other statements.

removeDirectoriesAfterwards();

const newDatabase = useDatabases();
const patiently = { timeout: 60_000, interval: 100 };
let worker: RunningWorker;

beforeAll(async () => {
  const node = await startNode(join(await newDirectory(), 'data'), ['--group-initial-rebalance-delay-ms', '0']);
  worker = await startWorker(node.gateway);
});
afterAll(killWorkers);
afterAll(killAll);

async function startPipeline(converters: object, table: RandomTable) {
  const [origin, copy] = [await newDatabase(table.definition), await newDatabase(table.definition)];
  const statements: string[] = [];
  onTestFailed(() => console.error([...statements, ...worker.log.slice(-5)].join('\n')));
  const common = { ...converters, 'errors.retry.delay.max.ms': '200' };
  await origin.query(table.writes());
  await worker.put(origin.name, { ...common, ...origin.sourceConfig, 'connector.class': 'postgres-source' });
  const sink = { ...common, ...copy.config, 'connector.class': 'postgres-sink', 'table.name.format': 'items' };
  await worker.put(copy.name, { ...sink, topics: `${origin.name}.public.items` });
  onTestFinished(async () => {
    for (const { name } of [origin, copy]) await worker.request('DELETE', `/connectors/${name}`);
  });
  let markerId = 0;

  return {
    async migrate(side: 'source' | 'copy', { sql, apply }: Migration): Promise<void> {
      statements.push(`${side}: ${sql}`);
      await (side === 'source' ? origin : copy).query(sql);
      if (side === 'source') apply();
    },
    /** Starts writes that the pipeline is still carrying when the next step begins. */
    load: () => origin.query(table.writes()),
    /** Waits until the copy has all earlier writes. If the sink may stop, this returns its error instead once it has. */
    async settle({ mayStop }: { readonly mayStop: boolean }): Promise<string | undefined> {
      await origin.query(table.upsert(--markerId));
      let trace: string | undefined;
      const isSettled = async () => {
        trace = mayStop ? (await worker.tasks(copy.name))[0]?.trace : undefined;
        return trace !== undefined || (await copy.query(`SELECT FROM items WHERE id = ${markerId}`)).length > 0;
      };
      await expect.poll(isSettled, patiently).toBe(true);
      if (!mayStop) await expect.poll(() => worker.tasks(copy.name), patiently).toMatchObject([{ state: 'RUNNING' }]);
      return trace;
    },
    async expectEqual(): Promise<void> {
      expect(await copy.dump('items')).toEqual(await origin.dump('items'));
    },
  };
}

const clearMessage =
  /has no column|does not exist|Widen the column|violates not-null|too long for type|out of range|field overflow/;
const both = (converter: string) => ({ 'key.converter': converter, 'value.converter': converter });

describe.each([
  ['JSON', {}],
  ['JSON with schemas', { 'key.converter.schemas.enable': 'true', 'value.converter.schemas.enable': 'true' }],
  ['Avro', both('avro')],
  ['Protobuf', both('protobuf')],
  ['JSON Schema', both('json-schema')],
])('in %s', (format, converters) => {
  test('migrations in either order give an equal copy, or stop the sink until they are completed or undone', async () => {
    const table = new RandomTable(seed * 100 + format.length);
    const pipeline = await startPipeline(converters, table);
    await pipeline.settle({ mayStop: false });
    for (const [migration, first] of table.migrations()) {
      await pipeline.load();
      await pipeline.migrate(first, migration);
      await pipeline.load();
      const trace = await pipeline.settle({ mayStop: true });
      if (trace !== undefined) expect(trace).toMatch(clearMessage);
      // The unread events need the column that the copy no longer has, or have a null that it no longer allows.
      const undo = first === 'copy' && trace !== undefined ? migration.undo : undefined;
      if (undo !== undefined) {
        await pipeline.migrate('copy', { sql: undo, apply: () => undefined });
        await pipeline.settle({ mayStop: false });
      }
      if (first === 'copy') await pipeline.migrate('source', migration);
      if (first === 'source' || undo !== undefined) await pipeline.migrate('copy', migration);
      await pipeline.load();
      await pipeline.settle({ mayStop: false });
      await pipeline.expectEqual();
    }
  });
});
