import { connect } from '@millrace/client';
import { afterAll, expect, test } from 'vitest';
import { newDirectory, removeDirectoriesAfterwards } from '../../support/directory.js';
import { costOf, fill, indexed, loadHistory, loadTable, multiples } from '../../support/key-index.js';
import { killAll, startNode } from '../../support/node-process.mjs';

removeDirectoriesAfterwards();
afterAll(killAll);

const [small, large] = [100_000, 10_000_000];
/** The topic never fits in a view, so that each table reads the index. */
const options = ['--latest-values-memory', '1KiB', '--memory', '256MiB'];

/**
 * The first 100,000 records have one visitor's ten orders, and one key's chart. The others are ten orders each of 100,000
 * visitors.
 */
function keyOf(number: number): string {
  if (number < small && number % 10_000 === 1) return `v5-ann/${number}`;
  if (number < small && number % 100 === 0) return 'v7-chart';
  return `v${(number * 7919) % 100_000}/${Math.floor(number / 100_000) % 10}`;
}

test('a table and a chart cost at most three times as much in a topic of a million keys that is 100 times as large, also after a restart', {
  timeout: 900_000,
}, async () => {
  const data = await newDirectory();
  let node = await startNode(data, options);
  let client = await connect(node.gateway);
  await client.admin.createTopic('t', { partitions: 1, configs: { durability: 'buffered' } });
  const { topicId: id } = await client.admin.describeTopic('t');
  const chart = { filter: { keys: ['v7-chart'] }, sampleMs: 1000 };
  const costsAt = async (end: number) => ({
    table: await costOf([node], async () => expect((await loadTable(client, 't', 'v5-ann/')).size).toBe(10)),
    chart: await costOf([node], async () => expect(await loadHistory(client, 't', end, chart)).toEqual(multiples(1000, 100))),
  });

  await fill(node.kafka, 't', [0, small], keyOf);
  await costsAt(small);
  await indexed(data, id, small);
  const before = await costsAt(small);
  await fill(node.kafka, 't', [small, large], keyOf);
  await indexed(data, id, large);
  const grown = await costsAt(large);
  await Promise.all([client.destroy(), node.kill('SIGKILL')]);
  node = await startNode(data, options);
  client = await connect(node.gateway);
  // The first table pays for the node's attempt to keep the whole topic in memory.
  await loadTable(client, 't', 'none');
  const restarted = await costsAt(large);
  for (const { table, chart } of [grown, restarted])
    expect(Math.max(table / before.table, chart / before.chart)).toBeLessThanOrEqual(3);

  // This takes several passes over the index, and many pushes.
  const values = [...(await loadTable(client, 't', 'v')).values()].map(Number);
  expect([values.length, values.filter((value) => value >= large - 1_000_000).length]).toEqual([1_000_011, 1_000_000]);
  await client.close();
});
