import { execFileSync, spawnSync } from 'node:child_process';
import { mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { root } from '../support/cli/command-wrapper.js';
import { killWorkers, startWorker } from '../support/connect.js';
import { newDirectory, removeDirectoriesAfterwards } from '../support/directory.js';
import { killAll, startNode } from '../support/node-process.mjs';
import { releaseFile } from './release.js';

// The code in the guide for connector authors, with the released library and the released worker, outside the repository.

const project = mkdtempSync(join(tmpdir(), 'millrace-plugin-'));
const guide = readFileSync(join(root, 'docs/connect/writing-connectors.md'), 'utf8');
const [source, sink, bufferingSink, tests] = [...guide.matchAll(/```js\n([\s\S]*?)```/g)].map(([, code]) => code);

removeDirectoriesAfterwards();
afterAll(() => {
  killWorkers();
  killAll();
  rmSync(project, { recursive: true });
});
beforeAll(() => {
  writeFileSync(join(project, 'package.json'), '{"type":"module"}');
  execFileSync('npm', ['install', '--no-audit', '--no-fund', releaseFile(/^millrace-connect/)], { cwd: project });
});

test("the guide's connectors type-check and pass their tests", () => {
  const runNode = (...args: string[]) => spawnSync(process.execPath, args, { cwd: project, encoding: 'utf8' });
  writeFileSync(join(project, 'guide.ts'), [source, sink, bufferingSink, tests].join(''));
  const options = [
    '--strict',
    '--target',
    'es2023',
    '--module',
    'nodenext',
    '--types',
    'node',
    '--typeRoots',
    join(root, 'node_modules/@types'),
  ];
  expect(runNode(join(root, 'node_modules/.bin/tsc'), ...options, 'guide.ts')).toMatchObject({ stdout: '', status: 0 });
  expect(runNode('guide.js')).toMatchObject({ stderr: '', status: 0 });
});

test('the released worker loads them from an npm package and runs them', async () => {
  const [plugin, program] = [join(project, 'node_modules/my-connectors'), join(project, 'program')];
  for (const folder of [plugin, program]) mkdirSync(folder);
  writeFileSync(join(plugin, 'package.json'), '{"name":"my-connectors","type":"module","exports":"./index.js"}');
  writeFileSync(join(plugin, 'index.js'), [source, sink].join(''));
  execFileSync('tar', ['-xf', releaseFile(/linux.*\.tar\.gz$/), '--strip-components=1'], { cwd: program });

  const { gateway } = await startNode(await newDirectory());
  const worker = await startWorker(gateway, {
    main: join(program, 'dist/cli/main.js'),
    cwd: project,
    args: ['--plugin', 'my-connectors'],
  });
  await worker.put('count', { 'connector.class': 'counter', topic: 'numbers', 'key.converter': 'protobuf' });
  await worker.put('print', { 'connector.class': 'printer', topics: 'numbers' });
  await expect.poll(() => worker.log.join(), { timeout: 60_000 }).toContain('got offset 0');
});
