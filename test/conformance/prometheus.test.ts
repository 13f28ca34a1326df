import { execFileSync, spawnSync } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { connect } from '@millrace/client';
import { afterAll, expect, onTestFinished, test } from 'vitest';
import { TemporaryPostgres } from '../../tools/temporary-postgres.js';
import { clusterConditions, nodeConditions } from '../../ts/broker/health/conditions.js';
import { root } from '../support/cli/command-wrapper.js';
import { ProcessCluster } from '../support/cluster-process.mjs';
import { killWorkers, startWorker } from '../support/connect.js';
import { newDirectory, removeDirectoriesAfterwards } from '../support/directory.js';
import { killAll } from '../support/node-process.mjs';
import { startPrometheus } from '../support/prometheus.mjs';
import { createTopic, newNode } from './kafka-clients.js';

// A real Prometheus server scrapes nodes, and evaluates examples/alerts.yml and the queries of the Grafana dashboard.

removeDirectoriesAfterwards();
afterAll(killAll);
afterAll(killWorkers);

/** Polls until the value is the expected one. The test's timeout ends a wait that never succeeds. */
async function until<Value>(query: () => Promise<Value>, isExpected: (value: Value) => boolean): Promise<Value> {
  for (;;) {
    const value = await query();
    if (isExpected(value)) return value;
    await sleep(200);
  }
}

async function openPrometheus(gateways: readonly string[]) {
  const prometheus = await startPrometheus(await newDirectory(), gateways);
  onTestFinished(prometheus.stop);
  return prometheus;
}

test('Prometheus scrapes a node and evaluates every alert rule, and only MillraceDown triggers when the node dies', async () => {
  const node = await newNode([]);
  await createTopic(node.gateway, 'orders');
  const prometheus = await openPrometheus([node.url.replace('http://', '')]);
  expect(
    await until(
      () => prometheus.value('up{job="millrace"}'),
      (up) => up >= 0,
    ),
  ).toBe(1);
  const rules = await until(prometheus.rules, (all) => all.length > 0 && all.every(({ health }) => health !== 'unknown'));
  // A recording rule has no state.
  const isActive = ({ state = 'inactive' }: { readonly state?: string }) => state !== 'inactive';
  expect(rules.filter((rule) => rule.health !== 'ok' || isActive(rule))).toEqual([]);
  await node.kill('SIGKILL');
  const down = await until(prometheus.rules, (all) => all.some(isActive));
  expect(down.filter(isActive).map(({ name }) => name)).toEqual(['MillraceDown']);
});

interface Dashboard {
  readonly panels: readonly { readonly targets?: readonly { readonly expr: string }[] }[];
}

test('a cluster exports every series that an alert selects, and every dashboard query returns data', async () => {
  const cluster = await ProcessCluster.start(await newDirectory());
  const worker = await startWorker(cluster.gateways.join());
  const postgres = await TemporaryPostgres.start();
  onTestFinished(() => postgres.remove());
  await postgres.query('CREATE TABLE items (id integer PRIMARY KEY)');
  await worker.put('idle', { 'connector.class': 'postgres-source', ...postgres.connectorConfig(), 'topic.prefix': 'shop' });
  const prometheus = await openPrometheus([...cluster.gateways, new URL(worker.url).host]);
  const millrace = (...args: string[]) =>
    spawnSync(join(root, 'dist/cli/main.js'), [...args, '--bootstrap', cluster.gateways.join()], {
      input: `${'x'.repeat(2000)}\n`,
    }).status;
  expect(millrace('produce', 'orders')).toBe(0);
  expect(millrace('group', 'reset', 'shipping', '--topic', 'orders', '--to', 'earliest', '--execute')).toBe(0);
  expect(millrace('topic', 'create', 'tiny', '--config', 'max.message.bytes=1000')).toBe(0);

  const client = await connect(cluster.gateways);
  onTestFinished(() => client.destroy());
  await (
    await client
      .queue({ group: 'jobs', topics: ['orders'], from: 'beginning' })
      [Symbol.asyncIterator]()
      .next()
  ).value.reject();

  const { panels } = JSON.parse(readFileSync(join(root, 'examples/grafana-dashboard.json'), 'utf8')) as Dashboard;
  const queries = panels
    .flatMap(({ targets = [] }) => targets)
    .map(({ expr }) => expr.replaceAll('$job', 'millrace').replaceAll('$__rate_interval', '5m'));
  const rules = await until(prometheus.rules, (all) => all.length > 0);
  // A problem has a series only while it lasts, and this cluster has only a skipped job.
  const selectors = rules
    .flatMap(({ query }) => query.match(/millrace_\w+(\{.*?\})?/g) ?? [])
    .filter((name) => !name.includes('health_problem') || name.includes('QueueSkipping'));
  expect([queries.length > 30, selectors.length > 5]).toEqual([true, true]);
  const withoutData = async () => {
    await fetch(`${cluster.node(1).url}/api/v1/topics/tiny/records`, {
      method: 'POST',
      headers: { 'content-type': 'application/json' },
      body: JSON.stringify({ records: [{ value: 'x'.repeat(2000) }] }),
    });
    const all = [...queries, ...selectors];
    const counts = await Promise.all(all.map(prometheus.count));
    return all.filter((_, index) => !counts[index]);
  };
  await expect.poll(withoutData, { timeout: 120_000, interval: 2000 }).toEqual([]);
});

const series = (name: string, values: string) => ({ series: `millrace_${name}`, values });

/** Runs one of promtool's rule tests against the example rules. */
async function expectRulesToPass(ruleTest: object, evaluationInterval = '15s'): Promise<void> {
  const file = join(await newDirectory(), 'rules.json');
  await writeFile(
    file,
    JSON.stringify({
      rule_files: [join(root, 'examples/alerts.yml')],
      evaluation_interval: evaluationInterval,
      tests: [ruleTest],
    }),
  );
  expect(execFileSync('promtool', ['test', 'rules', file], { encoding: 'utf8' })).toContain('SUCCESS');
}

test('every condition fires its alert, but not while the verdict still ignores it', async () => {
  const conditions = Object.entries({ ...clusterConditions, ...nodeConditions });
  const firingCount = (name: string) => `count(ALERTS{alertname="Millrace${name}", alertstate="firing"})`;
  // A whole day of every series would cost promtool 40 s of CPU time.
  const dueMinutes = (graceMs: number) => 60 + (graceMs < Infinity ? Math.ceil(graceMs / 60_000) : 0);
  const ruleTest = {
    interval: '1m',
    input_series: conditions.map(([name, { graceMs }]) =>
      series(`health_problem{job="a", node="1", problem="${name}"}`, `1x${dueMinutes(graceMs)}`),
    ),
    promql_expr_test: conditions.flatMap(([name, { graceMs }]) => [
      ...(graceMs > 0 && graceMs < Infinity
        ? [{ expr: firingCount(name), eval_time: `${graceMs / 1000 - 1}s`, exp_samples: [] }]
        : []),
      { expr: firingCount(name), eval_time: `${dueMinutes(graceMs)}m`, exp_samples: [{ labels: '{}', value: 1 }] },
    ]),
  };
  await expectRulesToPass(ruleTest, '1m');
});

test('promtool finds no problems in the alert rules', () => {
  const args = ['check', 'rules', '--lint=all', '--lint-fatal', join(root, 'examples/alerts.yml')];
  expect(execFileSync('promtool', args, { encoding: 'utf8' })).toContain('SUCCESS');
});

test('promtool finds no problems in the names or format of the metrics', async () => {
  const node = await newNode([]);
  await createTopic(node.gateway, 'orders');
  const input = await (await fetch(`${node.url}/metrics`)).text();
  expect(execFileSync('promtool', ['check', 'metrics'], { input, encoding: 'utf8' })).toBe('');
});
