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

const series = (name: string, values: string) => ({ series: `millrace_${name}`, values });

const firing = (name: string, labels: string) => ({
  labels: `ALERTS{alertname="${name}", alertstate="firing", ${labels}}`,
  value: 1,
});

/** Runs one of promtool's rule tests against the example rules. */
async function expectRulesToPass(ruleTest: object): Promise<void> {
  const file = join(await newDirectory(), 'rules.json');
  await writeFile(
    file,
    JSON.stringify({ rule_files: [join(root, 'examples/alerts.yml')], evaluation_interval: '15s', tests: [ruleTest] }),
  );
  expect(execFileSync('promtool', ['test', 'rules', file], { encoding: 'utf8' })).toContain('SUCCESS');
}

test('the stall alert fires for a stalled thread or journal write, but not for an idle one', async () => {
  const alert = (label: string) => firing('MillraceStalled', `severity="page", ${label}`);
  await expectRulesToPass({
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
  });
});

test('the security alerts fire for either certificate, lasting login failures and lost audit events, and not for a typo', async () => {
  const alert = (name: string, instance: string) => firing(`Millrace${name}`, `severity="ticket", instance="${instance}"`);
  // The test's clock starts at 0.
  const inDays = (days: number) => `${days * 86_400}x20`;
  await expectRulesToPass({
    interval: '1m',
    input_series: [
      series('tls_certificate_expiry_timestamp_seconds{instance="a"}', inDays(13)),
      series('tls_certificate_expiry_timestamp_seconds{instance="b"}', inDays(15)),
      series('peer_tls_certificate_expiry_timestamp_seconds{instance="b"}', inDays(13)),
      series('tls_certificate_expiry_timestamp_seconds{instance="c"}', inDays(15)),
      series('tls_reload_failed{instance="a"}', '1x20'),
      series('tls_reload_failed{instance="c"}', '0x13 1x7'),
      series('gateway_logins_total{instance="a", outcome="failed"}', '0+6x20'),
      series('gateway_logins_total{instance="a", outcome="throttled"}', '0+6x20'),
      series('gateway_logins_total{instance="c", outcome="failed"}', '0+1x20'),
      series('gateway_logins_total{instance="c", outcome="succeeded"}', '0+1000x20'),
      series('gateway_audit_events_dropped_total{instance="a"}', '0x10 3x10'),
      series('gateway_audit_events_dropped_total{instance="c"}', '3x20'),
    ],
    promql_expr_test: [
      {
        expr: 'ALERTS{alertstate="firing"}',
        eval_time: '15m',
        exp_samples: [
          alert('CertificateExpiresSoon', 'a'),
          alert('CertificateExpiresSoon', 'b'),
          alert('CertificateReloadFailed', 'a'),
          alert('FailedLogins', 'a'),
          alert('AuditEventsDropped', 'a'),
        ],
      },
    ],
  });
});

test('promtool finds no problems in the names or format of the metrics', async () => {
  const node = await newNode([]);
  await createTopic(node.gateway, 'orders');
  const input = await (await fetch(`${node.url}/metrics`)).text();
  expect(execFileSync('promtool', ['check', 'metrics'], { input, encoding: 'utf8' })).toBe('');
});
