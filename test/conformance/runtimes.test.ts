import { execFile } from 'node:child_process';
import { copyFileSync, existsSync } from 'node:fs';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { packClient, projectWithClient } from '../e2e/browser/packed-client.js';
import { newDirectory, removeDirectoriesAfterwards } from '../support/directory.js';
import { killAll, startNode } from '../support/node-process.mjs';
import { smallInternalTopics } from '../support/transactions.js';
import { installedPackages } from './node-clients.js';

// The packed SDK on Bun and Deno, whose versions are pinned in runtimes/.

removeDirectoriesAfterwards();
afterAll(killAll);

let [project, gateway, modules] = ['', '', ''];

beforeAll(async () => {
  const folder = await newDirectory();
  packClient(folder);
  project = projectWithClient(folder, '');
  copyFileSync(new URL('clients/sdk-tour.mjs', import.meta.url), join(project, 'tour.mjs'));
  modules = join(await installedPackages('runtimes'), 'node_modules');
  gateway = (await startNode(join(folder, 'data'), smallInternalTopics)).gateway;
}, 600_000);

test.for([
  ['bun', ['@oven/bun-linux-x64/bin/bun', '@oven/bun-linux-aarch64/bin/bun'], []],
  ['deno', ['@deno/linux-x64-glibc/deno', '@deno/linux-arm64-glibc/deno'], ['run', '--allow-all']],
] as const)(
  '%s sends and reads large records in every codec, uses a table, a queue and a request, and exits',
  async ([name, paths, args]) => {
    const program = paths.map((path) => join(modules, path)).find(existsSync) ?? name;
    const options = { cwd: project, timeout: 60_000, env: { ...process.env, DENO_DIR: join(project, 'cache') } };
    const { stdout } = await promisify(execFile)(program, [...args, 'tour.mjs', gateway, name], options);
    const sizes = Array.from({ length: 5 }, () => [10, 65_536, 900_000]).flat();
    expect(JSON.parse(stdout)).toEqual({ sizes, counter: 1, job: 'later', reply: 'hello' });
  },
);
