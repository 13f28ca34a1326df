// Makes this code the release after the baseline, for the upgrade test. It is a copy of the built program with higher version
// constants, so the shipped code needs no switch for it.

import { cpSync, mkdirSync, readdirSync, readFileSync, symlinkSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { dist, root } from '#paths';
import { metadataVersions } from '../../ts/model/cluster.js';
import { peerVersions, type VersionRange } from '../../ts/rpc/peer/hello.js';
import { newDirectory } from '../support/directory.js';

export const nextRelease = { version: '999.0.0', metadataVersion: metadataVersions.max + 1 };

const declaration = (name: string, { min, max }: VersionRange) => `var ${name} = { min: ${min}, max: ${max} };`;
const oneMore = (name: string, range: VersionRange) =>
  [declaration(name, range), declaration(name, { ...range, max: range.max + 1 })] as const;

/** Texts in the bundles, and their replacements. The last makes the choice of voters a record that needs the new version. */
const edits = [
  oneMore('metadataVersions', metadataVersions),
  oneMore('peerVersions', peerVersions),
  [
    'function metadataVersionOf(',
    `function metadataVersionOf(record) {
      return record.type === 'voters-chosen' ? ${nextRelease.metadataVersion} : releasedVersionOf(record);
    }
    function releasedVersionOf(`,
  ],
] as const;

/** Returns the path of the next release's `millrace` script. */
export async function buildNextRelease(): Promise<string> {
  const home = await newDirectory();
  const manifest = JSON.parse(readFileSync(join(root, 'package.json'), 'utf8'));
  writeFileSync(join(home, 'package.json'), JSON.stringify({ ...manifest, version: nextRelease.version }));
  mkdirSync(join(home, 'dist'));
  for (const path of ['node_modules', 'dist/millrace.node']) symlinkSync(join(root, path), join(home, path));
  const main = join(home, 'dist/cli/main.js');
  const program = join(home, 'dist/program');
  cpSync(join(dist, 'cli/main.js'), main);
  cpSync(join(dist, 'program'), program, { recursive: true, filter: (path) => !path.endsWith('.map') });
  const files = [main, ...readdirSync(program).map((name) => join(program, name))];
  for (const [text, replacement] of edits) {
    const found = files.filter((file) => readFileSync(file, 'utf8').includes(text));
    if (found.length === 0) throw new Error(`the built program does not contain "${text}"; update this edit, or build again`);
    for (const file of found) writeFileSync(file, readFileSync(file, 'utf8').replace(text, replacement));
  }
  return main;
}
