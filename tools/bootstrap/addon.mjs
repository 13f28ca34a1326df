import { copyFileSync, existsSync, mkdirSync, renameSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { filesUnder, fingerprint, readStamp, writeStamp } from './fingerprint.mjs';
import { addon, dist, nativeManifest, root } from './paths.mjs';
import { UserError } from './problem.mjs';
import { step } from './step.mjs';

/**
 * How the native crate is compiled. Both kinds use the release profile and share its dependencies. An incremental build
 * recompiles only what an edit changed, but it inlines less, so it is never measured or shipped.
 * @typedef {'optimized' | 'incremental'} BuildKind
 */

const stampFile = join(dist, '.native-stamp');
/** Exists while this clone has chosen incremental builds. */
const choiceFile = join(dist, '.incremental');

/** @returns {BuildKind} */
export function chosenBuildKind() {
  return existsSync(choiceFile) ? 'incremental' : 'optimized';
}

/** @param {BuildKind} kind */
export function chooseBuildKind(kind) {
  mkdirSync(dist, { recursive: true });
  if (kind === 'incremental') writeFileSync(choiceFile, '');
  else rmSync(choiceFile, { force: true });
}

/** @param {BuildKind} kind */
export function cargoOptionsOf(kind) {
  const settings = kind === 'incremental' ? ['incremental=true', 'codegen-units=256'] : [];
  const overrides = settings.flatMap((setting) => ['--config', `profile.release.package.millrace-native.${setting}`]);
  return ['--release', '--locked', '--manifest-path', nativeManifest, ...overrides];
}

/** @param {BuildKind} kind */
export function nativeFingerprint(kind) {
  const sources = filesUnder(join(root, 'native', 'src'));
  const manifests = ['Cargo.toml', 'Cargo.lock', '.cargo/config.toml', 'native/Cargo.toml', 'native/build.rs'];
  return `${kind} ${fingerprint(root, [...sources, ...manifests.map((name) => join(root, name))])}`;
}

/** @param {BuildKind} kind */
export function isAddonFresh(kind) {
  return readStamp(stampFile) === nativeFingerprint(kind) && existsSync(addon);
}

/** @param {BuildKind} kind @param {import('./lock.mjs').Lock} lock */
export async function buildAddon(kind, lock) {
  const stamp = nativeFingerprint(kind);
  const { library } = await compileAddon(kind, lock);
  mkdirSync(dist, { recursive: true });
  // Replace the addon by renaming, so that a process that has the old one mapped is unaffected.
  copyFileSync(library, `${addon}.draft`);
  renameSync(`${addon}.draft`, addon);
  writeStamp(stampFile, stamp);
}

/**
 * Compiles the addon, unless cargo finds it up to date. Returns the shared library and the build script's OUT_DIR. Both paths
 * come from cargo, because CARGO_TARGET_DIR or a configured target can change them.
 * @param {BuildKind} kind
 * @param {import('./lock.mjs').Lock} [lock]
 */
export async function compileAddon(kind, lock) {
  const args = ['rustc', ...cargoOptionsOf(kind), '--lib', '--crate-type', 'cdylib'];
  const title = kind === 'incremental' ? 'compiling the native addon incrementally' : 'compiling the native addon';
  const output = await step(title, 'cargo', [...args, '--message-format=json-render-diagnostics'], {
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
function cargoProgress(stderr) {
  const [, done, total, crates] = [...stderr.matchAll(progressBar)].at(-1) ?? [];
  if (done === undefined) return undefined;
  return crates === undefined ? `${done}/${total}` : `${done}/${total}: ${crates.trim()}`;
}

/** @param {string} stderr */
function withoutProgressBars(stderr) {
  return stderr.replace(progressBar, '').replaceAll('\x1b[K', '');
}
