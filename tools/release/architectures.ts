import { spawnSync } from 'node:child_process';
import { copyFileSync, existsSync } from 'node:fs';
import { join } from 'node:path';
import { nativeManifest, root } from '#paths';
import { PackagingError, run } from './run.ts';

// The processors that a release has packages for, by Node's names. An x64 machine builds both, so that a release does not wait
// for an arm64 machine (decision 0197).

export const architectures = {
  x64: { rustTarget: 'x86_64-unknown-linux-gnu', debian: 'amd64' },
  arm64: { rustTarget: 'aarch64-unknown-linux-gnu', debian: 'arm64' },
} as const;

export type Architecture = keyof typeof architectures;

/** The start of the names of Debian's compiler and binary tools for arm64. */
const crossPrefix = 'aarch64-linux-gnu-';

export const crossTools = `apt-get install gcc-aarch64-linux-gnu libc6-dev-arm64-cross; rustup target add ${architectures.arm64.rustTarget}`;

/** Makes cargo link for arm64. This is not in .cargo/config.toml, which would also apply on an arm64 host without that compiler. */
export const crossLinker = { CARGO_TARGET_AARCH64_UNKNOWN_LINUX_GNU_LINKER: `${crossPrefix}gcc` };

export function hostArchitecture(): Architecture {
  if (process.arch === 'x64' || process.arch === 'arm64') return process.arch;
  throw new PackagingError(`packages are built for x64 and arm64, but this machine is ${process.arch}`);
}

/** This machine's architecture, and arm64 if its cross compiler and Rust's library for it are installed. */
export function buildableArchitectures(): readonly Architecture[] {
  if (hostArchitecture() === 'arm64') return ['arm64'];
  const library = run('rustc', ['--print', 'target-libdir', '--target', architectures.arm64.rustTarget]).trim();
  return existsSync(library) && spawnSync(`${crossPrefix}gcc`, ['--version']).status === 0 ? ['x64', 'arm64'] : ['x64'];
}

/** The name of `strip` or `objdump` for an architecture's binaries. */
export function binaryTool(name: 'strip' | 'objdump', architecture: Architecture): string {
  return architecture === process.arch ? name : crossPrefix + name;
}

/** Where the addon is in a tarball, which has only one. */
export const ownAddonPath = 'dist/millrace.node';

/** Where an architecture's addon is, in the clone and in the npm package. ts/native/load.ts chooses among them. */
export function addonPathOf(architecture: Architecture): string {
  return architecture === process.arch ? ownAddonPath : `dist/millrace.${architecture}.node`;
}

/** Compiles the arm64 addon on x64, with the options that tools/bootstrap/addon.mjs uses for the machine's own. */
export function crossCompileAddon(): void {
  const options = ['--release', '--locked', '--manifest-path', nativeManifest, '--lib', '--crate-type', 'cdylib'];
  const target = ['--target', architectures.arm64.rustTarget, '--message-format=json-render-diagnostics'];
  const messages = run('cargo', ['rustc', ...options, ...target], crossLinker);
  const [, library] = /"([^"]*\/libmillrace_native\.so)"/.exec(messages) ?? [];
  if (library === undefined) throw new PackagingError('cargo reported no shared library for arm64');
  copyFileSync(library, join(root, addonPathOf('arm64')));
}
