import { existsSync, readdirSync, readFileSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { fingerprint, readStamp, writeStamp } from './fingerprint.mjs';
import { nodeModules, packageLock, packages, root } from './paths.mjs';
import { UserError } from './problem.mjs';
import { step } from './step.mjs';

// The stamp is inside node_modules so that it is deleted along with it.
const stampFile = join(nodeModules, '.millrace-stamp');

export function isInstalled() {
  return readStamp(stampFile) === wantedStamp() && missingPackages().length === 0;
}

/** @param {import('./lock.mjs').Lock} lock */
export async function install(lock) {
  // `npm ci` rejects a lock file that lacks the optional binaries of other platforms, and a registry that mirrors one
  // platform cannot supply them. Deleting the folder and using --no-save has the same effect: locked versions are verified
  // by hash and the lock file is untouched. --include=dev is needed because NODE_ENV=production would omit the compiler.
  requireLockedManifest();
  rmSync(nodeModules, { recursive: true, force: true });
  await step('installing dependencies', 'npm', ['install', '--no-save', '--include=dev', '--no-audit', '--no-fund'], { lock });
  writeStamp(stampFile, wantedStamp());
}

// Repeats a useful check of `npm ci`: package.json must not be edited without updating the lock file.
function requireLockedManifest() {
  const kinds = ['dependencies', 'devDependencies', 'optionalDependencies'];
  const locked = JSON.parse(readFileSync(packageLock, 'utf8')).packages;
  const differs = ['', ...readdirSync(packages).map((name) => `packages/${name}`)].some((folder) => {
    const manifest = JSON.parse(readFileSync(join(root, folder, 'package.json'), 'utf8'));
    return kinds.some((kind) => JSON.stringify(sorted(manifest[kind])) !== JSON.stringify(sorted(locked[folder]?.[kind])));
  });
  if (differs) throw new UserError('package.json and package-lock.json disagree: run "npm install" and commit both');
}

/** @param {Record<string, string>} [dependencies] */
function sorted(dependencies = {}) {
  return Object.entries(dependencies).sort(([a], [b]) => (a < b ? -1 : 1));
}

function wantedStamp() {
  // Packages with native code depend on the architecture and on Node's module version.
  return `${fingerprint(root, [packageLock])} ${process.arch} ${process.versions.modules}`;
}

// Detects packages lost to manual deletion or a full disk, before they cause an obscure error elsewhere.
function missingPackages() {
  /** @type {{ packages: Record<string, { optional?: boolean }> }} */
  const lock = JSON.parse(readFileSync(packageLock, 'utf8'));
  return Object.entries(lock.packages)
    .filter(([path, { optional }]) => path !== '' && optional !== true)
    .filter(([path]) => !existsSync(join(root, path, 'package.json')));
}
