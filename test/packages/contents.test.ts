import { execFileSync, spawn } from 'node:child_process';
import {
  cpSync,
  existsSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmSync,
  statSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { expect, onTestFinished, test, vi } from 'vitest';
import { addonPathOf, buildableArchitectures } from '../../tools/release/architectures.js';
import { pinFileOf, writeNodeRuntime } from '../../tools/release/node-runtime.js';
import { root } from '../support/cli/command-wrapper.js';
import { newDirectory, removeDirectoriesAfterwards } from '../support/directory.js';
import { library } from '../support/gateway/transports.js';
import { releaseFile } from './release.js';

// The third-party software in the packages, what they say about it, and the links in their documents.

removeDirectoriesAfterwards();

const tarball = /linux.*\.tar\.gz$/;
const npmPackage = /^millrace-\d.*\.tgz$/;

/** Unpacks outside the clone, because Node would find the clone's packages in a parent folder. */
function unpack(file: RegExp): string {
  const folder = mkdtempSync(join(tmpdir(), 'millrace-release-'));
  onTestFinished(() => rmSync(folder, { recursive: true }));
  const path = releaseFile(file);
  if (path.endsWith('.deb')) execFileSync('dpkg-deb', ['--extract', path, folder]);
  else execFileSync('tar', ['--extract', '--file', path, '--strip-components=1', '--directory', folder]);
  return folder;
}

function nativeFilesIn(folder: string): readonly string[] {
  const isNative = (path: string) => statSync(path).isFile() && readFileSync(path).toString('latin1', 0, 4) === '\x7fELF';
  const paths = readdirSync(folder, { recursive: true, encoding: 'utf8' });
  return paths.filter((path) => isNative(join(folder, path))).sort();
}

test("the tarball's only native binaries are Node.js, the libraries that it loads, and the addon", () => {
  const folder = unpack(tarball);
  const paths = readdirSync(folder, { recursive: true, encoding: 'utf8' });
  const loaded = execFileSync('ldd', [join(folder, 'bin/node')], { encoding: 'utf8' }).split('\n');
  const libraries = loaded.filter((line) => line.includes(folder)).map((line) => `lib/${line.trim().split(' ')[0]}`);
  expect(nativeFilesIn(folder)).toEqual(['bin/node', 'dist/millrace.node', ...libraries.sort()]);
  expect(paths.filter((path) => /uwebsockets/i.test(path))).toEqual([]);
});

test('the .deb is smaller than 50 MB', () => {
  expect(statSync(releaseFile(/\.deb$/)).size).toBeLessThan(50e6);
});

test("the only native binaries in the broker's npm package are the addons", () => {
  expect(nativeFilesIn(unpack(npmPackage))).toEqual(buildableArchitectures().map(addonPathOf).sort());
});

test('the bill of materials names the pinned conda-forge archive of the packaged Node.js', () => {
  const folder = unpack(tarball);
  const [, content, subdir, version, build] =
    /^(\w+) {2}(.+)\/nodejs-(.+)-(\w+)\.conda$/m.exec(readFileSync(pinFileOf('x64'), 'utf8')) ?? [];
  expect(execFileSync(join(folder, 'bin/node'), ['--version'], { encoding: 'utf8' })).toBe(`v${version}\n`);
  const purl = `pkg:conda/nodejs@${version}?build=${build}&channel=conda-forge&subdir=${subdir}`;
  const { components } = JSON.parse(readFileSync(join(folder, 'share/doc/sbom.cdx.json'), 'utf8'));
  expect(components).toContainEqual(expect.objectContaining({ purl, hashes: [{ alg: 'SHA-256', content }] }));
});

test.each([
  ['x64', 'wrong', '0'.repeat(64), /SHA256 doesn't match/],
  ['x64', 'missing', '', /expected a SHA-256/],
  ['arm64', 'wrong', '0'.repeat(64), /SHA256 doesn't match/],
] as const)('a Node.js for %s whose pinned hash is %s is refused', async (architecture, _, hash, message) => {
  const [target, scratch] = [await newDirectory(), await newDirectory()];
  const pins = join(scratch, 'pins');
  writeFileSync(pins, readFileSync(pinFileOf(architecture), 'utf8').replace(/^\w+(?= .*(\/nodejs|node-linux)-)/m, hash));
  expect(() => writeNodeRuntime(architecture, target, scratch, pins)).toThrow(message);
  expect(readdirSync(target)).toEqual([]);
});

test('Node.js has its own root certificates, and its libraries do not name the folder that they were installed in', () => {
  const folder = unpack(tarball);
  const count = execFileSync(join(folder, 'bin/node'), ['--print', 'tls.getCACertificates().length'], { env: {} });
  expect(Number(count)).toBeGreaterThan(100);
  const contains = (text: string) => (file: string) => readFileSync(join(folder, 'lib', file)).includes(text);
  const libraries = readdirSync(join(folder, 'lib'));
  expect(libraries.filter(contains('OPENSSLDIR: "/etc/ssl"'))).toEqual(['libcrypto.so.3']);
  expect(libraries.filter(contains('millrace-package-'))).toEqual([]);
});

/** The relative links of a Markdown or HTML page. */
function linksOf(page: string): readonly string[] {
  const text = readFileSync(page, 'utf8');
  const links = page.endsWith('.md')
    ? text.replace(/```[\s\S]*?```|`[^`\n]*`/g, '').matchAll(/(?:\]\(|^\[.+\]: |(?:href|src|srcset)=")([^\s)"]+)/gm)
    : text.matchAll(/(?:href|src)="([^"]+)/g);
  return [...links].map(([, link = '']) => link).filter((link) => !/^([a-z]+:|\/)/.test(link));
}

function hasHeading(page: string, anchor: string): boolean {
  const anchorOf = (heading: string) =>
    heading
      .toLowerCase()
      .replace(/[^\p{L}\d _-]/gu, '')
      .replaceAll(' ', '-');
  return [...readFileSync(page, 'utf8').matchAll(/^#+ (.*)/gm)].some(([, heading = '']) => anchorOf(heading) === anchor);
}

test.each([
  tarball,
  /\.deb$/,
  npmPackage,
  /^millrace-client/,
  /^millrace-streams/,
  /^millrace-connect/,
  /^millrace-api-reference/,
])('every relative link in %s leads to a file or a heading in that package', (file) => {
  const folder = unpack(file);
  const pages = execFileSync('find', [folder, '-name', '*.md', '-o', '-name', '*.html'], { encoding: 'utf8' }).match(/.+/g) ?? [];
  const dead = pages.flatMap((page) =>
    linksOf(page).flatMap((link) => {
      const [path, anchor] = link.split('#');
      const target = path ? join(dirname(page), decodeURIComponent(path)) : page;
      const exists = target.startsWith(folder) && existsSync(target);
      return exists && (!anchor || !target.endsWith('.md') || hasHeading(target, anchor)) ? [] : `${page}: ${link}`;
    }),
  );
  expect(dead).toEqual([]);
});

test.each([
  // The runtime, the addon, the program, the console, the browser SDK and an unbundled package.
  [tarball, 'share/doc', ['nodejs', 'openssl', 'libstdcxx', 'rust-std', 'rustls', 'pg', 'preact', 'pako', 'piscina']],
  [npmPackage, 'share/doc', ['rust-std', 'rustls', 'pg', 'preact', 'pako', 'piscina']],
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
  rmSync(join(folder, 'bin/node'));
  symlinkSync(process.execPath, join(folder, 'bin/node'));
  const expected = library !== undefined ? 'uWebSockets.js' : 'node:http, because uWebSockets.js does not load';
  expect(await logOfRun(folder)).toContain(`serving HTTP with ${expected}`);
});
