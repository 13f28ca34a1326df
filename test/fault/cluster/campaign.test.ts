import { spawnSync } from 'node:child_process';
import { renameSync } from 'node:fs';
import { fileURLToPath } from 'node:url';
import { expect, onTestFailed, test } from 'vitest';
import { newDirectory, removeDirectoriesAfterwards } from '../../support/directory.js';

removeDirectoriesAfterwards();

async function runCampaign(...options: string[]) {
  const program = fileURLToPath(new URL('campaign.mjs', import.meta.url));
  const directory = await newDirectory();
  onTestFailed(() => {
    renameSync(directory, `${directory}-failed`);
    console.error(`the logs and the data were moved to ${directory}-failed`);
  });
  const args = [program, '--seed', '1', '--directory', directory, ...options];
  const { status, stdout, stderr } = spawnSync(process.execPath, args, { encoding: 'utf8', timeout: 500_000 });
  return { status, output: stdout + stderr };
}

test('anomalies 1 to 7, 10 to 14: three nodes under load survive a minute of kills and network faults', async () => {
  const { status, output } = await runCampaign('--seconds', '60', '--faults', 'process,network');
  expect(status, output).toBe(0);
  expect(output).toMatch(/^records: [1-9]\d{3,} acknowledged, [1-9]\d{3,} read, [1-9]\d+ offsets committed$/m);
  expect(output).toMatch(/^transactions: [1-9]\d+ committed, [1-9]\d+ aborted, [1-9]\d* abandoned/m);
  expect(output).toMatch(/compaction removed [1-9]\d+ of/);
  expect(output).toMatch(/compared the replicas of [1-9]\d+ partitions/);
});

test('anomalies 15 to 17, 23: three secured nodes survive power cuts, a faulty disk and a wrong clock', async () => {
  const faults = [
    'power-cut-all+forget',
    'power-cut-all+flip-journal',
    'power-cut-all+flip-metadata',
    'hang',
    'full-all',
    'start-ahead',
  ];
  const { status, output } = await runCampaign('--secure', '--seconds', '150', '--rate', '50', '--faults', faults.join(','));
  expect(status, output).toBe(0);
  expect(output).toMatch(/volatile lost \d+ of [1-9]\d+ records in [1-9]\d* power cuts/);
  expect(output).toMatch(/compared the replicas of [1-9]\d+ partitions/);
});

test('anomaly 20: five nodes lose nothing while votes and replicas move during kills and partitions', async () => {
  const faults = ['--faults', 'kill,split,isolate-peers,pause', '--clients', 'sdk,java', '--transactions', 'none'];
  const { status, output } = await runCampaign('--nodes', '5', '--resize', '--seconds', '45', ...faults);
  expect(status, output).toBe(0);
  expect(output).toMatch(/undo the drain: nodes/);
  expect(output).toMatch(/compared the replicas of [1-9]\d+ partitions/);
});

test('nodes with two drives lose nothing while drives fail, are unmounted, and are drained during kills and power cuts', async () => {
  const faults = ['--faults', 'drive,kill,isolate-peers,power-cut-all+forget', '--clients', 'sdk,java', '--rate', '50'];
  const { status, output } = await runCampaign('--drives', '2', '--seconds', '100', ...faults);
  expect(status, output).toBe(0);
  expect(output).toMatch(/drain drive \d of every node/);
  expect(output).toMatch(/compared the replicas of [1-9]\d+ partitions/);
});

test('the campaign fails when all nodes return to an old copy of their data', async () => {
  const { status, output } = await runCampaign(
    '--faults',
    'rollback',
    '--seconds',
    '1',
    '--clients',
    'sdk',
    '--transactions',
    'none',
  );
  expect(status, output).toBe(1);
  expect(output).toMatch(/^violations: .*(lost|unseen)-write/m);
  expect(output).toMatch(/^violations: .*read-then-lost/m);
});

test('the campaign reports each fault that is planted in its transactional clients', async () => {
  const { status, output } = await runCampaign('--plant', '--seconds', '40', '--clients', 'sdk', '--transactions', 'sdk,java');
  expect(status, output).toBe(1);
  const kinds = ['aborted-read', 'circular-information-flow', 'torn-transaction', 'hanging-transaction'];
  for (const kind of [...kinds, 'lost-last-value', 'resurrected-key'])
    expect(/^violations: .*/m.exec(output)?.[0]).toContain(kind);
  expect(output).toMatch(/compaction removed/);
});
