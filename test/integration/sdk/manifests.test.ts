import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { version } from '@millrace/client/internal/core/version';
import { expect, test } from 'vitest';
import { root } from '#paths';

interface Manifest {
  readonly version: string;
  readonly dependencies: Readonly<Record<string, string>>;
  readonly devDependencies?: Readonly<Record<string, string>>;
  readonly scripts?: unknown;
}

const read = (path: string) => JSON.parse(readFileSync(path, 'utf8')) as Manifest;

test('every package has the version of the SDK and no install scripts, and all pin the same version of a dependency', () => {
  const packages = readdirSync(join(root, 'packages')).map((name) => read(join(root, 'packages', name, 'package.json')));
  for (const own of packages) expect([own.version, own.scripts]).toEqual([version, undefined]);
  const manifests = [read(join(root, 'package.json')), ...packages];
  const pins = manifests.flatMap((own) => Object.entries({ ...own.dependencies, ...own.devDependencies }));
  const lastPins = new Map(pins);
  expect(pins.filter(([name, pinned]) => !/^(npm:\w+@)?\d/.test(pinned) || lastPins.get(name) !== pinned)).toEqual([]);
});
