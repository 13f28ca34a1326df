import { execFileSync, spawnSync } from 'node:child_process';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { root } from '../support/cli/command-wrapper.js';
import { newDirectory, removeDirectoriesAfterwards } from '../support/directory.js';
import { killAll, startNode } from '../support/node-process.mjs';
import { releaseFile } from './release.js';

// The npm tarballs in an empty project outside the repository. npm gets their dependencies from its registry.

const project = mkdtempSync(join(tmpdir(), 'millrace-project-'));
removeDirectoriesAfterwards();
afterAll(killAll);
afterAll(() => rmSync(project, { recursive: true }));

const run = (command: string, ...args: string[]) =>
  execFileSync(command, args, { cwd: project, encoding: 'utf8', timeout: 240_000 });

beforeAll(() => {
  writeFileSync(join(project, 'package.json'), '{"type":"module"}');
  for (const tarball of [/^millrace-client/, /^millrace-streams/, /^millrace-connect/])
    run('npm', 'install', '--no-audit', '--no-fund', releaseFile(tarball));
});

/** Valid as JavaScript and as TypeScript. */
const program = `
import { setTimeout as sleep } from 'node:timers/promises';
import { connect, text } from '@millrace/client';
import { serdes, start, Topology } from '@millrace/streams';

const bootstrap = process.argv[2] ?? '';
const client = await connect(bootstrap);
await client.producer({ compression: 'zstd' }).send({ topic: 'lines', value: 'to be or not to be' });

const topology = new Topology();
topology
  .stream('lines', { value: serdes.string })
  .flatMapValues((line) => line.split(' '))
  .groupBy((word) => word)
  .count({ name: 'counts' })
  .to('word-counts');

const application = await start(topology, { applicationId: 'word-count', bootstrap });
for await (const { key, value } of client.consumer({ topics: ['word-counts'], from: 'beginning', keyDeserializer: text.deserialize, valueDeserializer: text.deserialize })) {
  if (key === 'be' && value === '2') break;
}
// A query sees only what has been committed.
const countOf = async () => (await application.query('counts', { key: 'be' }))[0]?.value;
while ((await countOf()) === undefined) await sleep(100);
console.log(await countOf());
await application.close();
await client.close();
`;

test('a program that uses both libraries counts the words that it has produced to a node', async () => {
  const node = await startNode(await newDirectory(), []);
  writeFileSync(join(project, 'program.js'), program);
  expect(run(process.execPath, 'program.js', node.url.replace('http://', ''))).toBe('2\n');
});

test('ConnectorAdmin loads from the released package, and its errors extend those of the installed client', () => {
  const script = `
    import { MillraceError } from '@millrace/client';
    import { ConnectorAdmin, ConnectorRequestError } from '@millrace/connect/admin';
    console.log(typeof ConnectorAdmin, new ConnectorRequestError({}) instanceof MillraceError);`;
  expect(run(process.execPath, '--input-type=module', '--eval', script)).toBe('function true\n');
});

test('startBroker runs the millrace command of the released tarball, from the PATH or as an option', () => {
  run('tar', '--extract', '--file', releaseFile(/linux.*\.tar\.gz$/), '--one-top-level=broker', '--strip-components=1');
  const script = `
    import { connect } from '@millrace/client';
    import { startBroker } from '@millrace/client/testing';
    const first = await startBroker({ command: 'broker/bin/millrace' });
    await first.stop();
    process.env.PATH = 'broker/bin:' + process.env.PATH;
    const client = await connect((await startBroker({ topics: ['orders'] })).gateway);
    console.log((await client.admin.describeTopic('orders')).name);
    await client.close();`;
  expect(run(process.execPath, '--input-type=module', '-e', script)).toBe('orders\n');
});

test("the word count type-checks, and so do the libraries' declarations", () => {
  writeFileSync(join(project, 'program.ts'), program);
  const options = ['--noEmit', '--strict', '--target', 'es2023', '--module', 'nodenext', '--types', 'node'];
  const args = [join(root, 'node_modules/.bin/tsc'), ...options, '--typeRoots', join(root, 'node_modules/@types'), 'program.ts'];
  expect(spawnSync(process.execPath, args, { cwd: project, encoding: 'utf8' })).toMatchObject({ stdout: '', status: 0 });
});
