import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { type Client, connect } from '@millrace/client';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { noFindings } from '../../../ts/load/records.js';
import { runCommand, startCommand } from '../../support/cli/command.js';
import { freePort } from '../../support/cli/command-wrapper.js';
import { runInProcess } from '../../support/cli/in-process.js';
import { newDirectory, removeDirectoriesAfterwards } from '../../support/directory.js';
import type { RunningNode } from '../../support/node-process.mjs';
import { sharedNode } from '../../support/shared-nodes.js';

removeDirectoriesAfterwards();
let [node, client, directory] = [] as unknown as [RunningNode, Client, string];
beforeAll(async () => {
  directory = await newDirectory();
  node = await sharedNode();
  client = await connect(node.gateway);
  await client.admin.createTopic('millrace-load-of-the-user');
});
afterAll(() => client.close());

const topicNames = async () => (await client.admin.listTopics()).map(({ name }) => name).filter((name) => !name.startsWith('__'));
const brief = ['load', '--rate', '200', '--duration', '1', '--warmup', '0', '--record-size', '100', '--threads', '1', '--json'];

test('both protocols measure and check every record, a threshold sets the exit code, and the results can be compared', async () => {
  const [page, compared] = [join(directory, 'page.html'), join(directory, 'compared.html')];
  const runs = await Promise.all([
    runCommand([...brief, '--bootstrap', node.gateway, '--durability', 'buffered', '--html', page, '--label', '<b>']),
    runCommand([...brief, '--kafka', node.kafka, '--min-rate', '1000']),
  ]);
  expect(runs).toMatchObject([{ status: 0 }, { status: 6, stderr: expect.stringContaining('is below 1,000') }]);
  const files = runs.map(({ stdout }, index) => {
    expect(JSON.parse(stdout)).toMatchObject({
      cluster: { system: 'Millrace', isSynced: index === 1 },
      records: { sent: 200, acknowledged: 200, delivered: 200 },
      findings: noFindings(),
      latency: { acknowledgement: { count: 200 }, endToEnd: { count: 200 } },
    });
    writeFileSync(join(directory, `${index}.json`), stdout);
    return join(directory, `${index}.json`);
  });
  expect(readFileSync(page, 'utf8')).toMatch(/Load test: &lt;b&gt;.*Latency by percentile/s);
  const comparison = await runInProcess(['load', 'compare', ...files, '--html', compared]);
  expect(comparison).toMatchObject({ status: 0, stdout: expect.stringContaining('different durability guarantees') });
  expect(readFileSync(compared, 'utf8')).toContain('Millrace, Kafka protocol');
  expect(await topicNames()).toEqual(['millrace-load-of-the-user']);
});

test("Ctrl-C ends the test, and deletes its topics but not the user's", async () => {
  const { child, result } = startCommand([...brief, '--duration', '600', '--kafka', node.kafka]);
  const hasRecords = async () => {
    const topic = (await topicNames()).find((name) => name.endsWith('-0-0'));
    return topic !== undefined && (await client.admin.listOffsets(topic, 'end')).some(({ offset }) => offset > 0);
  };
  await expect.poll(hasRecords, { timeout: 50_000 }).toBe(true);
  child.kill('SIGINT');
  const { status, stdout } = await result;
  expect([status, JSON.parse(stdout)]).toMatchObject([130, { failure: 'it was interrupted', findings: noFindings() }]);
  expect(await topicNames()).toEqual(['millrace-load-of-the-user']);
});

test('a mistake is reported before any load starts', async () => {
  const file = join(directory, 'workload.yaml');
  writeFileSync(file, 'topics: 1\n');
  const cases = [
    [
      ['--kafka', `127.0.0.1:${await freePort()}`],
      1,
      /cannot reach or describe the cluster: broker 127.0.0.1:\d+: connect ECONNREFUSED/,
    ],
    [['--workload', file], 2, /workload.yaml: the field partitionsPerTopic is missing/],
    [['--kafka', node.kafka, '--replication-factor', '3'], 1, /cannot create the topic .*INVALID_REPLICATION_FACTOR/],
  ] as const;
  const results = await Promise.all(cases.map(([options]) => runCommand(['load', ...options])));
  expect(results).toEqual(cases.map(([, status, message]) => ({ status, stdout: '', stderr: expect.stringMatching(message) })));
});
