import { spawn, spawnSync } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempSync, readFileSync, rmSync, symlinkSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { expect, onTestFinished, test } from 'vitest';
import { writeProgramTree } from '../../../tools/release/program-tree.js';
import { exitCodes } from '../../../ts/model/exit-codes.js';
import { writeThroughNode } from '../../support/batch-writer.mjs';
import { root } from '../../support/cli/command-wrapper.js';
import { newDirectory, removeDirectoriesAfterwards } from '../../support/directory.js';

removeDirectoriesAfterwards();

const page = (name: string) => readFileSync(join(root, 'docs/operating', name), 'utf8');

/** Checks that Accept-Encoding selects the encoding, and that each encoding has the same content and an ETag of its own. */
async function expectCompressed(url: string): Promise<void> {
  const accepted = ['identity', 'gzip, deflate, br', 'br;q=0, GZIP; q=0.5'];
  const responses = await Promise.all(accepted.map((value) => fetch(url, { headers: { 'accept-encoding': value } })));
  const header = (name: string) => responses.map(({ headers }) => headers.get(name));
  expect(header('content-encoding')).toEqual([null, 'br', 'gzip']);
  expect(header('vary')).toEqual(accepted.map(() => 'accept-encoding, origin'));
  expect([new Set(header('etag')).size, new Set(header('content-type')).size]).toEqual([3, 1]);
  expect(new Set(await Promise.all(responses.map((response) => response.text()))).size).toBe(1);
}

test('the files of a release are enough to run a node', async () => {
  // Outside the repository, where no import can find its node_modules.
  const installed = mkdtempSync(join(tmpdir(), 'millrace-release-'));
  onTestFinished(() => rmSync(installed, { recursive: true }));
  writeProgramTree(installed);
  symlinkSync(process.execPath, join(installed, 'bin/node'));
  symlinkSync(join(root, 'dist/millrace.node'), join(installed, 'dist/millrace.node'));
  const folder = await newDirectory();
  const command = join(folder, 'millrace');
  symlinkSync(join(installed, 'bin/millrace'), command);
  const args = [
    'start',
    '--config',
    join(installed, 'share/millrace.config.json'),
    '--data',
    join(folder, 'data'),
    '--gateway',
    '127.0.0.1:0',
    '--kafka',
    '127.0.0.1:0',
    '--log-level',
    'error',
  ];
  const node = spawn(command, args, { cwd: folder, stdio: ['ignore', 'pipe', 'inherit'] });
  try {
    const [ready] = await once(createInterface({ input: node.stdout }), 'line');
    const { gateway } = JSON.parse(String(ready));
    const get = async (path: string, options?: RequestInit) => {
      const response = await fetch(`${gateway}${path}`, options);
      expect(response.status, path).toBe(200);
      return response.text();
    };
    expect(await get('/')).toContain('<title>');
    expect(await get('/sdk.js')).toContain('export');
    for (const path of ['/runbooks.html', '/sdk.js']) await expectCompressed(`${gateway}${path}`);
    const at = ['--bootstrap', gateway.replace('http://', '')];
    const produced = spawnSync(command, ['produce', 'lines', ...at], { input: 'a line\n', encoding: 'utf8' });
    expect(produced.status, produced.stderr).toBe(0);
    // This request loads a worker thread and extra packages on demand.
    expect(await get('/api/v1/topics/lines/partitions/0/records?offset=0')).toContain('a line');
    node.kill('SIGTERM');
    expect(await once(node, 'exit')).toEqual([0, null]);
  } finally {
    node.kill('SIGKILL');
  }
});

test('the documented backup procedure produces a complete backup each time', async () => {
  const folder = await newDirectory();
  const [, block = ''] = /```sh\n(copy=[\s\S]*?)```/.exec(page('backup.md')) ?? [];
  const backup = block.replaceAll('/var/lib/millrace', `${folder}/data`).replaceAll('=/backup', `=${folder}/backup`);
  const millrace = `"${process.execPath}" "${join(root, 'dist/cli/main.js')}"`;
  const lines = ['systemctl() { :; }', `millrace() { ${millrace} "$@"; }`, `mkdir -p "${folder}/backup"`, backup];
  for (const count of [1, 2]) {
    await writeThroughNode(`${folder}/data`, [['line']]);
    // Sleep so that the second backup gets a different timestamped name.
    const { stdout, stderr, status } = spawnSync('bash', ['-ec', `sleep 1\n${lines.join('\n')}`], { encoding: 'utf8' });
    expect({ status, stderr }).toEqual({ status: 0, stderr: '' });
    expect(stdout).toMatch(new RegExp(`^\\S+: clean, ${count} batches\n$`));
  }
  // Copying twice to the same name nests the second copy inside the first.
  const again = `cp -a "${folder}/data" "${folder}/copy"`;
  const script = `${again}; ${again}; ${millrace} log verify "${folder}/copy"`;
  expect(spawnSync('bash', ['-ec', script], { encoding: 'utf8' }).stderr).toContain(
    '/copy/data, which is a separate data directory',
  );
});

test('the troubleshooting guide documents every exit code', () => {
  const rows = [...page('troubleshooting.md').matchAll(/^\| (\d+) \|/gm)].map(([, code]) => Number(code));
  expect(rows).toEqual(Object.values(exitCodes).map(({ code }) => code));
});

test('the systemd unit restarts a node unless the exit code needs operator action', () => {
  const unit = readFileSync(join(root, 'packaging/millrace.service'), 'utf8');
  const [, codes = ''] = /^RestartPreventExitStatus=(.*)$/m.exec(unit) ?? [];
  const { wrongUsage, corruption, diskOffline } = exitCodes;
  // directoryInUse is not listed: a node may crash while an operator is running `millrace log verify`.
  expect(codes.split(' ').map(Number)).toEqual([wrongUsage, corruption, diskOffline].map(({ code }) => code));
});

test('every alert links to its runbook, and every runbook belongs to an alert', () => {
  const rules = readFileSync(join(root, 'examples/alerts.yml'), 'utf8');
  const alerts = rules.match(/(?<=- alert: )\w+/g) ?? [];
  expect(rules.match(/(?<=runbook: ).*/g)).toEqual(
    alerts.map((name) => `'{{ range query "millrace:runbooks" }}{{ .Labels.url }}{{ end }}#${name.toLowerCase()}'`),
  );
  expect(
    page('../OPERATING.md')
      .match(/(?<=^### )\w+/gm)
      ?.sort(),
  ).toEqual(alerts.toSorted());
});

test.each(['alerts.yml', 'grafana-dashboard.json'])('examples/%s refers only to existing metrics', (file) => {
  const rules = readFileSync(join(root, 'examples', file), 'utf8');
  const metrics = readFileSync(join(root, 'docs/generated/metrics.md'), 'utf8');
  const named = new Set([...rules.matchAll(/\bmillrace_\w+/g)].map(([name]) => name.replace(/_bucket$/, '')));
  expect(named.size).toBeGreaterThan(5);
  expect([...named].filter((name) => !metrics.includes(`\`${name}\``))).toEqual([]);
});
