// Writes a version into every manifest, the lock file and the SDK. The release workflow does this with its tag before it builds,
// so this file imports only Node built-ins. With `--check`, it only validates the version.
import { readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { packageLock, packages, root } from './bootstrap/paths.mjs';

const [, , version = '', option] = process.argv;
// Semantic versions also allow a "+", but the tags of images do not.
if (!/^(0|[1-9]\d*)\.(0|[1-9]\d*)\.(0|[1-9]\d*)(-[a-z][a-z\d]*(\.(0|[1-9]\d*))?)?$/.test(version)) {
  console.error(`expected a version such as 1.2.3 or 1.2.3-rc.1, not "${version}"`);
  process.exit(2);
}
if (option === '--check') process.exit(0);

/** @param {string} path @param {(text: string) => string} change */
function edit(path, change) {
  writeFileSync(path, change(readFileSync(path, 'utf8')));
}

/** @param {string} path @param {(json: any) => { version: string }[]} manifestsIn */
function editManifests(path, manifestsIn) {
  edit(path, (text) => {
    const json = JSON.parse(text.replace(/("@millrace\/\w+": ")\d[^"]*/g, `$1${version}`));
    for (const manifest of manifestsIn(json)) manifest.version = version;
    return `${JSON.stringify(json, undefined, 2)}\n`;
  });
}

const folders = ['', ...readdirSync(packages).map((name) => `packages/${name}`)];
for (const folder of folders) editManifests(join(root, folder, 'package.json'), (manifest) => [manifest]);
editManifests(packageLock, (lock) => [lock, ...folders.map((folder) => lock.packages[folder])]);
edit(join(packages, 'client/src/core/version.ts'), (text) => text.replace(/version = '.*'/, `version = '${version}'`));
