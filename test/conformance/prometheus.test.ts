import { execFileSync, spawn } from 'node:child_process';
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { afterAll, expect, onTestFinished, test } from 'vitest';
import { freePort, root } from '../support/cli/command-wrapper.js';
import { newDirectory, removeDirectoriesAfterwards } from '../support/directory.js';
import { killAll, type RunningNode } from '../support/node-process.mjs';
import { createTopic, newNode } from './kafka-clients.js';

// A real Prometheus server scrapes a node and evaluates the rules in examples/alerts.yml.

removeDirectoriesAfterwards();
afterAll(killAll);

interface Rule {
  readonly name: string;
  readonly health: 'ok' | 'err' | 'unknown';
  readonly state: 'inactive' | 'pending' | 'firing';
  readonly lastError?: string;
}

/** The parts of the `rules` and `query` API responses that the tests use. */
interface ApiData {
  readonly groups?: readonly { readonly rules: readonly Rule[] }[];
  readonly result?: readonly { readonly value: readonly [time: number, value: string] }[];
}

/** Polls until the value is the expected one. The test's timeout ends a wait that never succeeds. */
async function until<Value>(query: () => Promise<Value>, isExpected: (value: Value) => boolean): Promise<Value> {
  for (;;) {
    const value = await query();
    if (isExpected(value)) return value;
    await sleep(200);
  }
}

async function openPrometheus(node: RunningNode) {
  const folder = await newDirectory();
  const settings = {
    global: { scrape_interval: '1s', evaluation_interval: '1s' },
    rule_files: [join(root, 'examples/alerts.yml')],
    scrape_configs: [{ job_name: 'millrace', static_configs: [{ targets: [node.url.replace('http://', '')] }] }],
  };
  // JSON is valid YAML.
  await writeFile(join(folder, 'prometheus.yml'), JSON.stringify(settings));
  const address = `127.0.0.1:${await freePort()}`;
  const args = [
    `--config.file=${folder}/prometheus.yml`,
    `--storage.tsdb.path=${folder}/data`,
    `--web.listen-address=${address}`,
  ];
  const server = spawn('prometheus', args, { stdio: 'ignore' });
  onTestFinished(() => void server.kill());
  const get = async (path: string): Promise<ApiData | undefined> => {
    const response = await fetch(`http://${address}/api/v1/${path}`).catch(() => undefined);
    return response?.ok ? ((await response.json()) as { readonly data: ApiData }).data : undefined;
  };
  return {
    rules: async (): Promise<readonly Rule[]> => (await get('rules'))?.groups?.[0]?.rules ?? [],
    value: async (query: string): Promise<number> =>
      Number((await get(`query?query=${encodeURIComponent(query)}`))?.result?.[0]?.value[1]),
  };
}

test('Prometheus scrapes a node and evaluates every alert rule, and only MillraceDown triggers when the node dies', async () => {
  const node = await newNode([]);
  await createTopic(node.gateway, 'orders');
  const prometheus = await openPrometheus(node);
  expect(
    await until(
      () => prometheus.value('up{job="millrace"}'),
      (up) => up >= 0,
    ),
  ).toBe(1);
  const rules = await until(prometheus.rules, (all) => all.length > 0 && all.every(({ health }) => health !== 'unknown'));
  expect(rules.filter(({ health, state }) => health !== 'ok' || state !== 'inactive')).toEqual([]);
  await node.kill('SIGKILL');
  const down = await until(prometheus.rules, (all) => all.some(({ state }) => state !== 'inactive'));
  expect(down.filter(({ state }) => state !== 'inactive').map(({ name }) => name)).toEqual(['MillraceDown']);
});

test('the stall alert fires for a stalled thread or journal write, but not for an idle one', async () => {
  const file = join(await newDirectory(), 'rules.json');
  const series = (name: string, values: string) => ({ series: `millrace_${name}`, values });
  const alert = (label: string) => ({
    labels: `ALERTS{alertname="MillraceStalled", alertstate="firing", severity="page", ${label}}`,
    value: 1,
  });
  const stallTest = {
    interval: '15s',
    input_series: [
      series('thread_wakeups_total{thread="0"}', '0+3x40'),
      series('thread_wakeups_total{thread="1"}', '0+3x20 60x20'),
      series('shard_journal_writes_total{shard="0"}', '9x40'),
      series('shard_journal_busy_ratio{shard="0"}', '0x40'),
      series('shard_journal_writes_total{shard="1"}', '9x40'),
      series('shard_journal_busy_ratio{shard="1"}', '0x20 1x20'),
      series('shard_journal_writes_total{shard="2"}', '0+100x40'),
      series('shard_journal_busy_ratio{shard="2"}', '1x40'),
    ],
    promql_expr_test: [
      { expr: 'ALERTS', eval_time: '5m', exp_samples: [] },
      { expr: 'ALERTS', eval_time: '9m', exp_samples: [alert('thread="1"'), alert('shard="1"')] },
    ],
  };
  await writeFile(
    file,
    JSON.stringify({ rule_files: [join(root, 'examples/alerts.yml')], evaluation_interval: '15s', tests: [stallTest] }),
  );
  expect(execFileSync('promtool', ['test', 'rules', file], { encoding: 'utf8' })).toContain('SUCCESS');
});

test('promtool finds no problems in the names or format of the metrics', async () => {
  const node = await newNode([]);
  await createTopic(node.gateway, 'orders');
  const input = await (await fetch(`${node.url}/metrics`)).text();
  expect(execFileSync('promtool', ['check', 'metrics'], { input, encoding: 'utf8' })).toBe('');
});
