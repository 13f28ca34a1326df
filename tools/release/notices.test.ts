import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { newDirectory, removeDirectoriesAfterwards } from '../../test/support/directory.ts';
import { type Component, libraryComponents, licenseProblem } from './components.ts';
import { noticeFiles, writeNotices } from './notices.ts';

removeDirectoriesAfterwards();

const product = { ecosystem: 'npm', name: '@millrace/client', version: '1.0.0' } as const;
const crate: Component = { ecosystem: 'cargo', name: 'c', version: '2.1.2+z.1', license: 'Apache-2.0 OR MIT', licenseFiles: [] };

test.each([
  ['MPL-2.0 OR MIT', true],
  ['(MIT AND Zlib)', true],
  ['GPL-3.0-only', false],
  ['GPL-3.0-only WITH GCC-exception-3.1', false],
  ['MIT AND GPL-3.0-only', false],
  ['(MIT OR ISC) AND SSPL-1.0', false],
  ['SEE LICENSE IN EULA', false],
  [undefined, false],
])('the license %s is allowed: %s', (license, isAllowed) => {
  expect(licenseProblem({ ...crate, license }) === undefined).toBe(isAllowed);
});

test('each component gets a package URL and a license text, even if it is published without one', async () => {
  const folder = await newDirectory();
  await writeNotices(folder, product, [
    crate,
    ...libraryComponents('client', { '@bokuweb/zstd-wasm': '', '@millrace/common': '', ws: '' }),
  ]);
  expect(JSON.parse(readFileSync(join(folder, noticeFiles.billOfMaterials), 'utf8')).components).toMatchObject([
    { purl: 'pkg:cargo/c@2.1.2%2Bz.1' },
    { purl: expect.stringMatching(/^pkg:npm\/%40bokuweb\/zstd-wasm@\d/) },
    { name: 'ws', licenses: [{ expression: 'MIT' }], hashes: [{ alg: 'SHA-512' }] },
  ]);
  const texts = readFileSync(join(folder, noticeFiles.licenses), 'utf8');
  for (const text of ['standard text of MIT.\n\nPermission', 'For Zstandard software', 'Einar Otto Stangvik'])
    expect(texts).toContain(text);
});

test.each<[string, Partial<Component>, RegExp]>([
  ['a license that is not allowed', { license: 'AGPL-3.0-only' }, /c 2.1.2\+z.1 has the license "AGPL-3.0-only"/],
  ['a license without a text', { license: 'ISC' }, /has no license file/],
  ['a field that the schema rejects', { hash: { alg: 'SHA-256', content: 'short' } }, /bill of materials .* is invalid/],
])('a component with %s fails the packaging', async (_, change, message) => {
  const folder = await newDirectory();
  await expect(writeNotices(folder, product, [{ ...crate, ...change }])).rejects.toThrow(message);
  expect(readdirSync(folder)).not.toContain(noticeFiles.licenses);
});
