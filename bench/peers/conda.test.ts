import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { condaProgram } from './conda.js';

test('accepts an installed program only if its package has the pinned checksum', () => {
  const prefix = mkdtempSync(join(tmpdir(), 'millrace-conda-'));
  onTestFinished(() => rmSync(prefix, { recursive: true }));
  mkdirSync(join(prefix, 'conda-meta'));
  writeFileSync(join(prefix, 'conda-meta/server-1.0-b_0.json'), JSON.stringify({ sha256: 'right' }));
  const pinnedAs = (sha256: string) => condaProgram({ name: 'server', version: '1.0', build: 'b_0', sha256 }, prefix);
  expect(pinnedAs('right')).toEqual({ value: join(prefix, 'bin/server') });
  expect(pinnedAs('wrong')).toEqual({ unavailable: 'checksum does not match the pin: server 1.0' });
});
