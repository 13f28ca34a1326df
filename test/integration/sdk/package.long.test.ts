import { execFileSync, spawnSync } from 'node:child_process';
import { mkdirSync, mkdtempSync, readFileSync, rmSync, statSync, symlinkSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { version } from '@millrace/client/internal/core/version';
import { afterAll, beforeAll, expect, test } from 'vitest';

const root = fileURLToPath(new URL('../../..', import.meta.url));
const folder = mkdtempSync(join(tmpdir(), 'millrace-client-'));
afterAll(() => rmSync(folder, { recursive: true, force: true }));

const run = (command: string, args: readonly string[], cwd: string) => execFileSync(command, args, { cwd, encoding: 'utf8' });

const program = `
import { connect, json, text, MillraceError, type RecordMetadata, version } from '@millrace/client';
import { adminClient, type RebalancePreview } from '@millrace/client/admin';
import { schemaRegistry } from '@millrace/client/registry';
import { useKey, useStream, useTable } from '@millrace/client/react';
import { startBroker } from '@millrace/client/testing';
export const dispose = async () => (await startBroker({ topics: ['t', { topic: 'u', partitions: 2 }] }))[Symbol.asyncDispose]();
export const useNumbers = (): (number | undefined)[] => [
  useTable('t', { filter: { keys: ['k'] }, valueDeserializer: json.deserialize<number> }).data.get('k'),
  useKey('t', 'k', { valueDeserializer: (bytes) => bytes?.length ?? 0 }).value,
  useStream('t', { valueDeserializer: json.deserialize<number> }).records[0]?.value,
];
export const plan: Promise<RebalancePreview> = adminClient().planRebalance();
// @ts-expect-error The node is required.
export const drained = adminClient().drainNode({ throttle: 1 });
export const decoded: bigint = schemaRegistry().deserializer<bigint>()(null);
export async function roundTrip(url: string): Promise<readonly [RecordMetadata, string | null]> {
  const client = await connect(url, { connectTimeoutMs: 1 });
  const producer = client.producer({ valueSerializer: json.serialize, compression: 'zstd' });
  const delivery = await producer.send({ topic: 't', value: { a: 1 } });
  const consumer = client.consumer({ topics: ['t'], from: 'beginning', valueDeserializer: text.deserialize });
  for await (const { value } of consumer) return [delivery, value];
  throw new MillraceError('closed', version);
}
`;

/** Ambient declarations for the Node APIs that the README uses, and for React, whose real ones take seconds to check. */
const ambientDeclarations = `
declare module 'react' {
  export type ReactElement = object;
  export type ReactNode = unknown;
}
declare module 'node:diagnostics_channel' {
  export function channel(name: string): { subscribe(listener: (detail: any) => void): void };
}
`;

/**
 * Builds a program from the README's code blocks. Each block becomes a function that takes the variables of earlier blocks
 * as parameters.
 */
function readmeProgram(): string {
  const blocks = [...readFileSync(join(root, 'packages/client/README.md'), 'utf8').matchAll(/```js\n([\s\S]*?)```/g)].map(
    ([, code = '']) => code,
  );
  const imports = new Set(blocks.flatMap((code) => code.match(/^import .*$/gm) ?? []));
  const names = [...imports].flatMap((line) => /\{ (.*) \} from '@millrace\/client'/.exec(line)?.[1]?.split(', ') ?? []);
  const others = [...imports].filter((line) => !/@millrace\/client(?!\/low-level)/.test(line));
  const given =
    'client: Client, producer: Producer, consumer: Consumer, lines: string[], stock: DeclaredTopic<{ count: number }>, ' +
    'orders: DeclaredTopic, emails: DeclaredTopic';
  const functions = blocks.map((code, index) => {
    const body = code.replace(/^import .*$/gm, '');
    const own = given.split(', ').filter((one) => !body.includes(`const ${one.split(':')[0]} =`));
    return `export async function block${index}(${own.join(', ')}) {\n${body}}\n`;
  });
  const types = 'type Client, type Consumer, type DeclaredTopic, type Producer';
  return [`import { ${types}, ${names.join(', ')} } from '@millrace/client';`, ...others, ...functions].join('\n');
}

const packageDirectory = join(folder, 'package');
beforeAll(() => void run(process.execPath, [join(root, 'tools/client-package.ts'), packageDirectory], root), 300_000);

test('npm installs the package by folder path outside the clone, and the SDK and every codec and schema format load', () => {
  const project = join(folder, 'by-path');
  mkdirSync(project);
  writeFileSync(join(project, 'package.json'), '{"type":"module"}');
  run('npm', ['install', '--offline', '--no-audit', '--no-fund', packageDirectory], project);
  const script = `
    import { connect } from '@millrace/client';
    const { codecLoaders } = await import('./node_modules/@millrace/client/lib/core/compression/loaders.js');
    for (const load of Object.values(codecLoaders)) await (await load()).compress(new Uint8Array(8));
    const { schemaRegistry } = await import('@millrace/client/registry');
    const { loadFormat } = await import('./node_modules/@millrace/client/lib/registry/load.js');
    for (const type of ['AVRO', 'PROTOBUF', 'JSON']) await loadFormat(type);
    schemaRegistry().deserializer();
    (await import('@millrace/client/admin')).adminClient();
    await import('@millrace/client/low-level');
    console.log(await connect('127.0.0.1:1', { connectTimeoutMs: 1 }).catch(({ code }) => code));`;
  expect(run(process.execPath, ['--input-type=module', '-e', script], project)).toBe('connection-failed\n');
});

test('startBroker in an installed package says what to install if there is no broker', () => {
  const script = `
    import { startBroker } from '@millrace/client/testing';
    process.env.PATH = '';
    await startBroker().catch(({ message }) => console.log(message));`;
  expect(run(process.execPath, ['--input-type=module', '-e', script], packageDirectory)).toMatch(/not on the PATH.*\.deb/);
});

test('the package is not laid out over a folder that holds something else', () => {
  const project = join(folder, 'precious');
  mkdirSync(project);
  writeFileSync(join(project, 'package.json'), '{"name":"mine"}');
  const { status, stderr } = spawnSync(process.execPath, [join(root, 'tools/client-package.ts'), project]);
  expect([status, String(stderr)]).toEqual([2, expect.stringContaining('is not empty')]);
  expect(readFileSync(join(project, 'package.json'), 'utf8')).toBe('{"name":"mine"}');
});

test('the packed SDK is small, contains only JavaScript and types, and imports and type-checks in an empty project', () => {
  const [packed] = JSON.parse(run('npm', ['pack', '--json', '--silent', packageDirectory], folder)) as {
    filename: string;
    files: { path: string }[];
  }[];
  if (packed === undefined) throw new Error('npm pack produced no tarball');
  expect(statSync(join(folder, packed.filename)).size).toBeLessThanOrEqual(1_000_000);
  const names = packed.files.map(({ path }) => path);
  expect(names).toEqual(expect.arrayContaining(['README.md', 'LICENSE', 'lib/node/index.js', 'lib/browser/index.d.ts']));
  expect(names.filter((name) => !/(^|\/)package\.json$|^(README\.md|LICENSE)$|\.(js|d\.ts)$/.test(name))).toEqual([]);

  const project = join(folder, 'project');
  const installed = join(project, 'node_modules/@millrace/client');
  mkdirSync(installed, { recursive: true });
  run('tar', ['-xzf', join(folder, packed.filename), '-C', installed, '--strip-components=1'], folder);
  const { dependencies } = JSON.parse(readFileSync(join(installed, 'package.json'), 'utf8'));
  for (const name of [...Object.keys(dependencies), 'long', 'zod']) {
    if (name.startsWith('@millrace/')) continue;
    mkdirSync(dirname(join(project, 'node_modules', name)), { recursive: true });
    symlinkSync(join(root, 'node_modules', name), join(project, 'node_modules', name));
  }
  writeFileSync(join(project, 'package.json'), '{"type":"module"}');
  const imported = "import { connect, version } from '@millrace/client'; console.log(typeof connect, version);";
  expect(run(process.execPath, ['--input-type=module', '-e', imported], project)).toBe(`function ${version}\n`);

  writeFileSync(join(project, 'program.ts'), program);
  writeFileSync(join(project, 'names.d.ts'), ambientDeclarations);
  writeFileSync(join(project, 'readme.ts'), readmeProgram());
  const compilerOptions = {
    noEmit: true,
    strict: true,
    exactOptionalPropertyTypes: true,
    target: 'es2023',
    module: 'nodenext',
    types: [],
  };
  writeFileSync(
    join(project, 'tsconfig.json'),
    JSON.stringify({ compilerOptions, files: ['program.ts', 'readme.ts', 'names.d.ts'] }),
  );
  const compiled = spawnSync(process.execPath, [join(root, 'node_modules/.bin/tsc'), '-p', project], {
    encoding: 'utf8',
  });
  expect(compiled.stdout + compiled.stderr).toBe('');
});
