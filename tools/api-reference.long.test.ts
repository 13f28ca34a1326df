import { spawnSync } from 'node:child_process';
import { existsSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { packages, root } from '#paths';
import { entryPoints, publishedPackages } from './release/library-package.ts';

function newFolder(): string {
  const folder = mkdtempSync(join(tmpdir(), 'millrace-reference-'));
  onTestFinished(() => rmSync(folder, { recursive: true }));
  return folder;
}

const writeReference = (folder: string) =>
  spawnSync(process.execPath, [join(root, 'tools/api-reference.ts'), folder], { encoding: 'utf8' });

test('the API reference lists every export of every entry point, with its doc comment', { timeout: 600_000 }, async () => {
  const folder = newFolder();
  expect(writeReference(folder)).toMatchObject({ status: 0, stderr: '' });
  const read = (path: string) => readFileSync(join(folder, path), 'utf8');
  const entries = publishedPackages.flatMap((name) => entryPoints(join(packages, name)));
  expect(entries.map(({ specifier }) => specifier)).toEqual(
    expect.arrayContaining(['@millrace/client', '@millrace/client/react', '@millrace/streams', '@millrace/connect/admin']),
  );
  for (const { specifier, source, isForBrowsers } of entries) {
    const page = read(`modules/${specifier.replace(/[^\w-]/g, '_')}${isForBrowsers ? '_in_browsers' : ''}.html`);
    const names = Object.keys(await import(source));
    expect(names, specifier).not.toEqual([]);
    expect(
      names.filter((name) => !page.includes(`>${name}<`)),
      specifier,
    ).toEqual([]);
  }
  expect(read('interfaces/_millrace_client.Consumer.html')).toContain('Encodes all positions as a resume token');
});

test('the API reference does not replace a folder with other files', () => {
  const folder = newFolder();
  writeFileSync(join(folder, 'notes.txt'), '');
  expect(writeReference(folder)).toMatchObject({ status: 2, stderr: expect.stringContaining('is not empty') });
  expect(existsSync(join(folder, 'notes.txt'))).toBe(true);
});
