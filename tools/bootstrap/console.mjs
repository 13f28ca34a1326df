import { existsSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { filesUnder, fingerprint, readStamp, writeStamp } from './fingerprint.mjs';
import { consoleOutput, dist, packageLock, packages, root } from './paths.mjs';
import { precompress } from './precompress.mjs';

const page = join(consoleOutput, 'index.html');
const stampFile = join(dist, '.console-stamp');
const configuration = join(packages, 'console', 'vite.config.ts');

function inputs() {
  const folders = ['console', 'connect', 'client', 'protocol', 'common'].map((name) => join(packages, name, 'src'));
  const sources = folders.flatMap((folder) => filesUnder(folder, (path) => !path.endsWith('.test.ts')));
  const others = ['docs/OPERATING.md', 'tools/bootstrap/precompress.mjs'].map((path) => join(root, path));
  return fingerprint(root, [...sources, ...others, configuration, packageLock]);
}

export function isConsoleFresh() {
  return readStamp(stampFile) === inputs() && hasAllOutputs();
}

/** Checks that the page and every asset that it references exist. Asset names contain content hashes. */
function hasAllOutputs() {
  if (!existsSync(page)) return false;
  const assets = readFileSync(page, 'utf8').match(/\/assets\/[\w.-]+/g) ?? [];
  return assets.length > 0 && assets.every((asset) => existsSync(join(consoleOutput, asset)));
}

/** Builds the web console, which the gateway serves at /. */
export async function buildConsole() {
  const stamp = inputs();
  const { build } = await import('vite');
  await build({ configFile: configuration });
  await precompress(filesUnder(consoleOutput, (path) => !path.endsWith('.map')));
  writeStamp(stampFile, stamp);
}
