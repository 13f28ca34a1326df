import { copyFileSync, existsSync, mkdirSync, renameSync } from 'node:fs';
import { join } from 'node:path';
import { filesUnder, fingerprint, readStamp, writeStamp } from './fingerprint.mjs';
import { addon, dist, nativeManifest, root } from './paths.mjs';
import { UserError } from './problem.mjs';
import { step } from './step.mjs';

const stampFile = join(dist, '.native-stamp');

export function nativeFingerprint() {
  const sources = filesUnder(join(root, 'native', 'src'));
  const manifests = ['Cargo.toml', 'Cargo.lock', 'build.rs', '../.cargo/config.toml'].map((name) => join(root, 'native', name));
  return fingerprint(root, [...sources, ...manifests]);
}

export function isAddonFresh() {
  return readStamp(stampFile) === nativeFingerprint() && existsSync(addon);
}

/** @param {import('./lock.mjs').Lock} lock */
export async function buildAddon(lock) {
  const stamp = nativeFingerprint();
  const { library } = await compileAddon(lock);
  mkdirSync(dist, { recursive: true });
  // Replace the addon by renaming, so that a process that has the old one mapped is unaffected.
  copyFileSync(library, `${addon}.draft`);
  renameSync(`${addon}.draft`, addon);
  writeStamp(stampFile, stamp);
}

/**
 * Compiles the addon, unless cargo finds it up to date. Returns the shared library and the build script's OUT_DIR. Both paths
 * come from cargo, because CARGO_TARGET_DIR or a configured target can change them.
 * @param {import('./lock.mjs').Lock} [lock]
 */
export async function compileAddon(lock) {
  const args = ['rustc', '--release', '--locked', '--lib', '--crate-type', 'cdylib', '--manifest-path', nativeManifest];
  const output = await step('compiling the native addon', 'cargo', [...args, '--message-format=json-render-diagnostics'], {
    lock,
    env: { CARGO_TERM_PROGRESS_WHEN: 'always', CARGO_TERM_PROGRESS_WIDTH: '200', CARGO_TERM_COLOR: 'never' },
    progressIn: cargoProgress,
    errorsIn: (_, stderr) => withoutProgressBars(stderr),
  });
  /** @type {{ package_id?: string, filenames?: string[], out_dir?: string }[]} */
  const messages = output.split('\n').flatMap((line) => (line.startsWith('{') ? [JSON.parse(line)] : []));
  const own = messages.filter((message) => message.package_id?.includes('millrace-native@'));
  const library = own.flatMap(({ filenames = [] }) => filenames).find((name) => name.endsWith('.so'));
  const outDir = own.find((message) => message.out_dir !== undefined)?.out_dir;
  if (library === undefined || outDir === undefined) throw new UserError('cargo reported no shared library for millrace-native');
  return { library, outDir };
}

/** Cargo's progress bar. Its JSON messages report finished crates, but neither the total nor the crates being compiled. */
const progressBar = / *Building \[[=> ]*\] (\d+)\/(\d+)(?:: ([^\r\n]*))?[^\r\n]*\r/g;

/**
 * Describes the last progress bar in cargo's stderr, for example "57/120: napi, zstd-sys(build)". The numbers count crates
 * and their build scripts.
 * @param {string} stderr
 */
export function cargoProgress(stderr) {
  const [, done, total, crates] = [...stderr.matchAll(progressBar)].at(-1) ?? [];
  if (done === undefined) return undefined;
  return crates === undefined ? `${done}/${total}` : `${done}/${total}: ${crates.trim()}`;
}

/** @param {string} stderr */
export function withoutProgressBars(stderr) {
  return stderr.replace(progressBar, '').replaceAll('\x1b[K', '');
}
