import { type ChildProcess, spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import type { Readable } from 'node:stream';
import { fileURLToPath } from 'node:url';

// `npm run example`: runs examples/clickstream with a node of its own, on free ports and in a temporary directory.

const built = (path: string) => new URL(`../${path}`, import.meta.url);
const example = (name: string) => fileURLToPath(built(`../examples/clickstream/${name}`));
const moduleOf = (code: string) => `data:text/javascript,${encodeURIComponent(code)}`;

// The programs import the packages by name, as a user's would. This hook finds them in the build, so nothing is installed.
const packages = { '@millrace/client': built('sdk/node/index.js'), '@millrace/streams': built('streams/index.js') };
const hook = moduleOf(
  `export const resolve = (name, context, next) => next(${JSON.stringify(packages)}[name] ?? name, context);`,
);
const withPackages = ['--import', moduleOf(`import { register } from 'node:module'; register(${JSON.stringify(hook)});`)];

const directory = mkdtempSync(join(tmpdir(), 'millrace-example-'));
const children: ChildProcess[] = [];
let isStopping = false;

/** Everything is temporary, so nothing needs a graceful shutdown. */
async function stop(exitCode: number): Promise<void> {
  if (isStopping) return;
  isStopping = true;
  const running = children.filter((child) => child.exitCode === null && child.signalCode === null);
  for (const child of running.toReversed()) child.kill('SIGKILL');
  await Promise.all(running.map((child) => once(child, 'exit')));
  rmSync(directory, { recursive: true, force: true });
  process.exit(exitCode);
}

/** Starts a program, and returns its first line of output. If it ends, so does the example. */
async function run(name: string, args: readonly string[], env: NodeJS.ProcessEnv = {}): Promise<string> {
  console.log(`starting ${name}`);
  const child = spawn(process.execPath, args, {
    cwd: directory,
    env: { ...process.env, ...env },
    stdio: ['ignore', 'pipe', 'inherit'],
  });
  children.push(child);
  child.on('exit', (code, signal) => {
    // Ctrl-C reaches the children too, and one of them may end before this process has handled it.
    const isInterrupted = code === 0 || signal === 'SIGINT';
    if (!isStopping && !isInterrupted) console.error(`${name} ended with ${code ?? signal}`);
    void stop(isInterrupted ? 0 : 1);
  });
  const [line] = await once(createInterface({ input: child.stdout as Readable }), 'line');
  return line;
}

for (const signal of ['SIGINT', 'SIGTERM', 'SIGHUP']) process.on(signal, () => stop(0));
const server = createServer((_, response) =>
  response.setHeader('content-type', 'text/html').end(readFileSync(example('dashboard.html'))),
);
await once(server.listen(0, '127.0.0.1'), 'listening');
const origin = `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
const ready = await run('a node', [
  ...[fileURLToPath(built('cli/main.js')), 'start', '--data', 'data', '--shards', '1', '--log-level', 'error'],
  ...['--gateway', '127.0.0.1:0', '--kafka', '127.0.0.1:0', '--origins', origin],
]);
const GATEWAY = new URL(JSON.parse(ready).gateway).host;
await run('the Streams application', [...withPackages, example('application.mjs')], { GATEWAY });
await run('the visitors', [...withPackages, example('visitors.mjs')], { GATEWAY });
console.log(
  `\nDashboard  ${origin}/?gateway=${GATEWAY}\nConsole    http://${GATEWAY}/\n\nCtrl-C stops everything and deletes the data.`,
);
