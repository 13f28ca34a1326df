import { execFileSync, spawnSync } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { connect } from '@millrace/client';
import { afterAll, expect, onTestFinished, test } from 'vitest';
import { TemporaryPostgres } from '../../tools/temporary-postgres.js';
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
  expect(rules.filter(({ health, state }) => health !== 'ok' || state !== 'inactive')).toEqual([]);
  await node.kill('SIGKILL');
  const down = await until(prometheus.rules, (all) => all.some(({ state }) => state !== 'inactive'));
  expect(down.filter(({ state }) => state !== 'inactive').map(({ name }) => name)).toEqual(['MillraceDown']);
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
  // Only a secured node has certificates. test/packages/runbooks.test.ts looks for their metrics.
  const selectors = rules
    .flatMap(({ query }) => query.match(/millrace_\w+(\{.*?\})?/g) ?? [])
    .filter((name) => !name.includes('_tls_'));
  expect(Math.min(queries.length, selectors.length)).toBeGreaterThan(30);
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

const firing = (name: string, labels: string) => ({
  labels: `ALERTS{alertname="${name}", alertstate="firing", ${labels}}`,
  value: 1,
});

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

test('the alert for skipped jobs fires for the first job that a group skips, and then ends', async () => {
  const labels = 'job="millrace", group="g", topic="t", reason="rejected"';
  const expr = 'ALERTS{alertname="MillraceQueueSkipping"}';
  await expectRulesToPass({
    interval: '15s',
    input_series: [series(`share_group_skipped_records_total{${labels}}`, '_x20 1+0x100')],
    promql_expr_test: [
      { expr, eval_time: '6m', exp_samples: [firing('MillraceQueueSkipping', `severity="ticket", ${labels}`)] },
      { expr, eval_time: '25m', exp_samples: [] },
    ],
  });
});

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
      series('disk_stalled{node="1"}', '0x20 1x20'),
    ],
    promql_expr_test: [
      { expr: 'ALERTS', eval_time: '5m', exp_samples: [] },
      { expr: 'ALERTS', eval_time: '9m', exp_samples: [alert('thread="1"'), alert('shard="1"'), alert('node="1"')] },
    ],
  });
});

test('the drive alerts fire for one drive of several, but not for a node that rejects all records', async () => {
  const state = (instance: string, name: string) => `instance="${instance}", drive="/b", state="${name}"`;
  await expectRulesToPass({
    interval: '1m',
    input_series: [
      series(`drive_state{${state('1', 'missing')}}`, '1x60'),
      series(`drive_state{${state('2', 'full')}}`, '1x60'),
      series(`drive_state{${state('3', 'full')}}`, '1x60'),
      series('produce_blocked{instance="3", reason="disk-full"}', '1x60'),
      series('disk_headroom_bytes{instance="4", drive="/a"}', '1000000x60'),
      series('disk_headroom_bytes{instance="4", drive="/b"}', '1000-1x60'),
    ],
    promql_expr_test: [
      {
        expr: 'ALERTS{alertname=~"MillraceD(rive|isk).*"}',
        eval_time: '50m',
        exp_samples: [
          firing('MillraceDriveOffline', `severity="page", ${state('1', 'missing')}`),
          firing('MillraceDriveFull', `severity="page", ${state('2', 'full')}`),
          firing('MillraceDiskFullSoon', 'severity="ticket", instance="4", drive="/b"'),
        ],
      },
    ],
  });
});

test('the backup alert fires when scheduled backups stop, and not without a schedule', async () => {
  await expectRulesToPass({
    interval: '1m',
    input_series: [
      series('backup_age_seconds{job="stopped"}', '0+60x40'),
      series('backup_interval_seconds{job="stopped"}', '600x40'),
      series('backup_age_seconds{job="working"}', '700x40'),
      series('backup_interval_seconds{job="working"}', '600x40'),
      series('backup_age_seconds{job="unscheduled"}', '0x40'),
      series('backup_interval_seconds{job="unscheduled"}', '0x40'),
    ],
    promql_expr_test: [
      { expr: 'ALERTS', eval_time: '40m', exp_samples: [firing('MillraceBackupOverdue', 'severity="ticket", job="stopped"')] },
    ],
  });
});

test('the alert for a hung bucket fires within minutes for backups and tiered storage, and not for one slow request', async () => {
  const alert = (instance: string) => firing('MillraceBucketStalled', `severity="ticket", instance="${instance}"`);
  await expectRulesToPass({
    interval: '15s',
    input_series: [
      series('backup_request_errors_total{instance="backup", reason="stalled"}', '0+3x16'),
      series('tier_errors_total{instance="tier", reason="stalled"}', '0+3x16'),
      series('tier_errors_total{instance="once", reason="stalled"}', '0x13 1x2'),
    ],
    promql_expr_test: [{ expr: 'ALERTS{alertstate="firing"}', eval_time: '4m', exp_samples: [alert('backup'), alert('tier')] }],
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

test('the cluster alerts fire for lasting trouble, and not for a restart, a short move or busy transactions', async () => {
  const alert = (name: string, label: string, severity = 'ticket') =>
    firing(`Millrace${name}`, `severity="${severity}", ${label}`);
  // Cluster a is in trouble and cluster b is not. There are 288 samples in a day.
  const inBoth = (name: string, a: string, b: string) => [
    series(`${name}{job="a", instance="a"}`, a),
    series(`${name}{job="b", instance="b"}`, b),
  ];
  const ruleTest = {
    interval: '5m',
    input_series: [
      ...inBoth('shard_isr_shrinks_total', '0+1x300', '0+1x297 5000x2'),
      ...inBoth('shard_isr_stall_shrinks_total', '0x300', '0+1x300'),
      ...inBoth('cluster_preferred_leader_imbalance', '3x300', '0x297 3x2'),
      ...inBoth('reassigning_partitions', '1x300', '0x100 8x199'),
      ...inBoth('damage_found_total', '0x297 1x2', '1x300'),
      ...inBoth('tier_errors_total', '0+1x300', '0x298 5x1'),
      ...inBoth('tier_upload_lag_bytes', '20000000000x300', '0x297 20000000000x2'),
      ...inBoth('damaged_replicas', '0x297 1x2', '0x299 1'),
      ...inBoth('dropped_record_files', '0x299 1', '1x299 0'),
      ...inBoth('cluster_security_settings_differ', '1x300', '0x297 1x2'),
      ...inBoth('shard_open_transactions', '1x300', '20x300'),
      ...inBoth('transactions_open', '0x300', '5x300'),
      series('cluster_failing_link{job="a", from="2", to="3"}', '1x300'),
      series('transaction_oldest_age_seconds{job="b"}', '30x300'),
      series('transaction_oldest_age_seconds{job="c"}', '0+300x300'),
    ],
    promql_expr_test: [
      {
        expr: 'ALERTS{alertstate="firing"}',
        eval_time: '25h',
        exp_samples: [
          alert('IsrFlapping', 'instance="a"'),
          alert('LinkFailing', 'job="a", from="2", to="3"'),
          alert('LeaderImbalance', 'job="a"'),
          alert('ReassignmentStuck', 'job="a"'),
          alert('DamageFound', 'job="a", instance="a"'),
          alert('TieredStorageFailing', 'job="a", instance="a"', 'page'),
          alert('TieredStorageBehind', 'job="a", instance="a"'),
          alert('DamagedReplicas', 'job="a", instance="a"', 'page'),
          alert('RecordsDropped', 'job="a", instance="a"', 'page'),
          alert('SecuritySettingsDiffer', 'job="a"'),
          alert('TransactionStuck', 'job="a"'),
          alert('TransactionStuck', 'job="c"'),
        ],
      },
    ],
  };
  await expectRulesToPass(ruleTest, '5m');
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
