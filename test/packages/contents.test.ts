import { execFileSync, spawn } from 'node:child_process';
import { cpSync, mkdtempSync, readdirSync, readFileSync, rmSync, statSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, onTestFinished, test, vi } from 'vitest';
import { root } from '../support/cli/command-wrapper.js';
import { newDirectory, removeDirectoriesAfterwards } from '../support/directory.js';
import { library } from '../support/gateway/transports.js';
import { releaseFile } from './release.js';

// The third-party software in the packages, and what they say about it.

removeDirectoriesAfterwards();

const tarball = /linux.*\.tar\.gz$/;

/** Unpacks outside the clone, because Node would find the clone's packages in a parent folder. */
function unpack(file: RegExp): string {
  const folder = mkdtempSync(join(tmpdir(), 'millrace-release-'));
  onTestFinished(() => rmSync(folder, { recursive: true }));
  execFileSync('tar', ['--extract', '--file', releaseFile(file), '--strip-components=1', '--directory', folder]);
  return folder;
}

test("the tarball's only native binaries are Node.js and the addon", () => {
  const folder = unpack(tarball);
  const isNative = (path: string) => statSync(path).isFile() && readFileSync(path).toString('latin1', 0, 4) === '\x7fELF';
  const paths = readdirSync(folder, { recursive: true, encoding: 'utf8' });
  expect(paths.filter((path) => isNative(join(folder, path))).sort()).toEqual(['bin/node', 'dist/millrace.node']);
  expect(paths.filter((path) => /uwebsockets/i.test(path))).toEqual([]);
});

test.each([
  // The runtime, the addon, the program, the console, the browser SDK and an unbundled package.
  [tarball, 'share/doc', ['node', 'rust-std', 'rustls', 'pg', 'preact', 'pako', 'piscina']],
  [/^millrace-client/, '', ['@bokuweb/zstd-wasm', 'ws']],
  [/^millrace-streams/, '', ['lmdb']],
  [/^millrace-connect/, '', ['re2js']],
  [/^millrace-api-reference/, '', ['lunr', 'typedoc']],
])('%s has a bill of materials, and a license text for each of its components', (file, path, expected) => {
  const folder = join(unpack(file), path);
  const components: { name: string; version: string }[] = JSON.parse(
    readFileSync(join(folder, 'sbom.cdx.json'), 'utf8'),
  ).components;
  expect(components.map(({ name }) => name)).toEqual(expect.arrayContaining(expected));
  const texts = `\n${readFileSync(join(folder, 'third-party-licenses.txt'), 'utf8')}`;
  expect(components.filter(({ name, version }) => !texts.includes(`\n${name} ${version} (`))).toEqual([]);
});

/** Starts the unpacked release, fetches the console, and returns the log. */
async function logOfRun(folder: string): Promise<string> {
  const options = ['--data', await newDirectory(), '--kafka', '127.0.0.1:0', '--gateway', '127.0.0.1:0', '--shards', '1'];
  const node = spawn(join(folder, 'bin/millrace'), ['start', ...options]);
  const closed = new Promise((resolve) => node.on('close', resolve));
  let [output, log] = ['', ''];
  node.stdout.on('data', (chunk) => (output += chunk));
  node.stderr.on('data', (chunk) => (log += chunk));
  try {
    await vi.waitFor(() => expect(output, log).toContain('\n'), { timeout: 120_000 });
    expect(await (await fetch(JSON.parse(output).gateway)).text()).toContain('<title>');
  } finally {
    node.kill();
    await closed;
  }
  return log;
}

test('a released node uses node:http and says how to add uWebSockets.js, which it uses once that is installed', async () => {
  const folder = unpack(tarball);
  expect(await logOfRun(folder)).toMatch(/serving HTTP with node:http, .*more CPU.*docs\/operating\/install\.md/);
  // The clone's copy has the same layout as the makers' build, which is only on GitHub.
  cpSync(join(root, 'node_modules/uWebSockets.js'), join(folder, 'node_modules/uWebSockets.js'), { recursive: true });
  // The clone's uWebSockets.js has a binary only for the Node.js version that runs the tests.
  const hasSameNode = execFileSync(join(folder, 'bin/node'), ['--version'], { encoding: 'utf8' }).trim() === process.version;
  const expected = library !== undefined && hasSameNode ? 'uWebSockets.js' : 'node:http, because uWebSockets.js does not load';
  expect(await logOfRun(folder)).toContain(`serving HTTP with ${expected}`);
});
