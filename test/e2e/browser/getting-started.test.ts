// Follows docs/getting-started.md as a reader would, on a loopback address of its own. SCREENSHOT_FILE saves the guide's picture.

import { once } from 'node:events';
import { mkdirSync, mkdtempSync, readdirSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { connect, json } from '@millrace/client';
import { read } from '@millrace/client/low-level';
import type { Page } from 'playwright-core';
import { expect, onTestFinished, test } from 'vitest';
import { blocksOf, imitateClone, killGroup, runInShell, spawnShell } from '../../support/cli/readme.js';
import { reserveHost } from '../../support/cluster-process.mjs';
import { launch } from './chromium.js';

const patience = { timeout: 120_000 };

/** Starts a command that keeps running, and waits until it has printed `text`. */
async function openTerminal(cwd: string, command: string, text: string) {
  const terminal = { shell: spawnShell(cwd, `exec 2>&1; exec ${command}`), output: '' };
  terminal.shell.stdout.on('data', (chunk) => {
    terminal.output += chunk;
  });
  onTestFinished(() => killGroup(terminal.shell));
  await expect.poll(() => terminal.output, patience).toContain(text);
  return terminal;
}

const shows = (page: Page, id: string, text: RegExp) => expect.poll(() => page.locator(id).textContent(), patience).toMatch(text);

test('the page and the service of Getting started work, keep visitors apart, and outlive a node', {
  timeout: 400_000,
}, async () => {
  // Outside the repository, the project finds only what it has installed.
  const [directory, host] = [mkdtempSync(join(tmpdir(), 'millrace-guide-')), await reserveHost()];
  onTestFinished(() => rmSync(directory, { recursive: true, force: true, maxRetries: 5 }));
  const [clone, project] = [join(directory, 'millrace'), join(directory, 'ticker')];
  mkdirSync(clone);
  imitateClone(clone, host);
  const block = (heading: string, language = 'sh', index = 0) =>
    blocksOf(heading, 'docs/getting-started.md', language)[index]?.replaceAll('127.0.0.1', host) ?? expect.unreachable();
  const type = async (...lines: string[]) => {
    const { code, stdout, stderr } = await runInShell(clone, lines);
    expect(code, stdout + stderr).toBe(0);
    return stdout;
  };

  const cluster = await openTerminal(clone, block('Start a cluster'), 'the cluster is ready');
  expect(cluster.output).toContain(`Kafka ${host}:9094, console http://${host}:9082/`);
  await type('set -e; export npm_config_audit=false', block('Start a cluster', 'sh', 1));
  writeFileSync(join(project, 'topics.mjs'), block('A live page', 'js'));
  writeFileSync(join(project, 'backend.mjs'), block('A live page', 'js', 1));
  writeFileSync(join(project, 'index.html'), block('A live page', 'html'));
  const backend = await openTerminal(project, block('A live page'), 'open http');
  const browser = await launch();
  onTestFinished(() => browser.close());
  const ann = await browser.newPage({ viewport: { width: 720, height: 440 } });
  await ann.goto(`http://${host}:8000/?ann`);
  await shows(ann, '#price', /ACME \d+/);
  await ann.click('#buy');
  await shows(ann, '#result', /orders/);

  writeFileSync(join(project, 'service.mjs'), block('A service behind it', 'js'));
  await openTerminal(project, block('A service behind it'), 'serving orders');
  await ann.click('#buy');
  await shows(ann, '#result', /^Done$/);
  // A longer history arrives compressed.
  const client = await connect(
    [9080, 9081, 9082].map((port) => `${host}:${port}`),
    { auth: { username: 'dev', password: 'development' } },
  );
  const producer = client.producer();
  await Promise.all(Array.from({ length: 300 }, () => producer.send({ topic: 'prices', key: 'ACME', value: '100' })));
  const ben = await browser.newPage();
  await ben.goto(`http://${host}:8000/?ben`);
  await shows(ben, '#price', /ACME \d+/);
  await ben.click('#buy');
  for (const page of [ben, ann]) await shows(page, '#trades', /^bought ACME at [\d.]+$/);
  await ben.close();

  await ann.evaluate(`window.seen = [];
    new MutationObserver((changes) => seen.push(...changes.map((each) => each.addedNodes[0].data))).observe(price, { childList: true })`);
  await ann.waitForFunction('seen.length > 0');
  const nodeId = (await ann.locator('#connection').textContent())?.at(-1);
  await type(block('Kill a node').replace('node-1', `node-${nodeId}`));
  await shows(ann, '#connection', new RegExp(`on node [^${nodeId}]`));
  await ann.click('#buy');
  await shows(ann, '#trades', /^bought .*\nbought .*$/);
  const output = await type(block('Kill a node', 'sh', 1), block('Kill a node', 'sh', 2));
  expect(output).toMatch(/^health: degraded\n.*node \d is running again.*health: healthy\n.*bought ACME at/s);
  if (process.env['SCREENSHOT_FILE']) await ann.screenshot({ path: process.env['SCREENSHOT_FILE'] });

  await ann.waitForFunction(`seen.length > ${await ann.evaluate('seen.length')}`);
  const [seen, stored] = [await ann.evaluate('seen.join()'), [] as string[]];
  for await (const { value } of read(client, {
    topic: 'prices',
    partition: 0,
    from: 'beginning',
    valueDeserializer: json.deserialize,
  }))
    stored.push(`ACME ${Number(value).toFixed(2)}`);
  await client.close();
  expect(stored.join()).toContain(seen);
  expect(backend.output).toMatch(/^open .*\n$/);

  cluster.shell.kill('SIGINT');
  await once(cluster.shell.stdout, 'close');
  expect(cluster.output).toMatch(/was killed by SIGKILL\nstill running: \d, \d\. .*all nodes have stopped/s);
  expect(readdirSync(join(clone, 'cluster-data')).filter((name) => /\.(pid|sock)$/.test(name))).toEqual([]);
});
