import { execFileSync } from 'node:child_process';
import { createHash } from 'node:crypto';
import { existsSync, mkdtempSync, readdirSync, readFileSync, rmSync, statSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { addonPathOf, buildableArchitectures } from '../../tools/release/architectures.js';
import { pinFileOf, writeNodeRuntime } from '../../tools/release/node-runtime.js';
import { serverLibraryPin } from '../../ts/native/server-library.js';
import { root } from '../support/cli/command-wrapper.js';
import { newDirectory, removeDirectoriesAfterwards } from '../support/directory.js';
import { killAll, startNode } from '../support/node-process.mjs';
import { releaseFile } from './release.js';

// The third-party software in the packages, what they say about it, and the links in their documents.

removeDirectoriesAfterwards();

const tarball = /linux.*\.tar\.gz$/;
const npmPackage = /^millrace-\d.*\.tgz$/;
/** uWebSockets.js exists only for x64. */
const serverLibraries = process.arch === 'x64' ? [serverLibraryPin.pathInRelease] : [];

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

test("the tarball's only native binaries are Node.js, the libraries that it loads, the addon and uWebSockets.js", () => {
  const folder = unpack(tarball);
  const loaded = execFileSync('ldd', [join(folder, 'bin/node')], { encoding: 'utf8' }).split('\n');
  const libraries = loaded.filter((line) => line.includes(folder)).map((line) => `lib/${line.trim().split(' ')[0]}`);
  expect(nativeFilesIn(folder)).toEqual(['bin/node', 'dist/millrace.node', ...serverLibraries, ...libraries.sort()]);
});

test('the .deb is smaller than 50 MB', () => {
  expect(statSync(releaseFile(/\.deb$/)).size).toBeLessThan(50e6);
});

test("the only native binaries in the broker's npm package are the addons and uWebSockets.js", () => {
  expect(nativeFilesIn(unpack(npmPackage))).toEqual([...buildableArchitectures().map(addonPathOf), ...serverLibraries].sort());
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

test.each([tarball, npmPackage])(
  '%s has the uWebSockets.js that its bill of materials names, and serves HTTP with it on request',
  async (file) => {
    const folder = unpack(file);
    const content = createHash('sha256')
      .update(readFileSync(join(folder, serverLibraryPin.pathInRelease)))
      .digest('hex');
    const { components } = JSON.parse(readFileSync(join(folder, 'share/doc/sbom.cdx.json'), 'utf8'));
    expect(components).toContainEqual(expect.objectContaining({ name: 'uWebSockets.js', hashes: [{ alg: 'SHA-256', content }] }));
    const launcher = [process.execPath, join(root, 'test/support/with-uwebsockets.mjs')];
    const node = await startNode(await newDirectory(), [], { launcher, main: join(folder, 'dist/cli/main.js') });
    onTestFinished(killAll);
    expect(await (await fetch(node.url)).text()).toContain('<title>');
    expect(readFileSync(`/proc/${node.pid}/maps`, 'utf8')).toContain(join(folder, serverLibraryPin.pathInRelease));
  },
);
