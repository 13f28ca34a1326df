import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { failed } from '@millrace/common/result';
import { expect, onTestFinished, test } from 'vitest';
import { findServerLibrary, serverLibraryPin } from './server-library.js';

test.each([serverLibraryPin.pathInRelease, serverLibraryPin.pathInClone])('%s is refused if it has another hash', (name) => {
  const root = mkdtempSync(join(tmpdir(), 'millrace-library-'));
  onTestFinished(() => rmSync(root, { recursive: true }));
  const find = () => findServerLibrary(pathToFileURL(`${root}/`));
  expect(find()).toEqual(failed('its binary is not installed'));
  const path = join(root, name);
  mkdirSync(dirname(path), { recursive: true });
  writeFileSync(path, 'another binary');
  expect(find()).toEqual(failed(expect.stringContaining(`${path} has the SHA-256 `)));
});
