import { existsSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import type { Peer } from './outcome.js';
import { runTool } from './tool.js';

/** A pinned conda-forge build that contains a program named like the package. */
export interface CondaPackage {
  readonly name: string;
  readonly version: string;
  readonly build: string;
  readonly sha256: string;
}

const fetchSecondsMax = 600;

/** Installs the package and its dependencies with micromamba, once, and returns the program's path under `prefix`. */
export function condaProgram({ name, version, build, sha256 }: CondaPackage, prefix: string): Peer<string> {
  // This file records the checksum that micromamba verified the download against.
  const receipt = join(prefix, 'conda-meta', `${name}-${version}-${build}.json`);
  if (!existsSync(receipt)) {
    const args = ['create', '--quiet', '--yes', '--prefix', prefix, '--override-channels', '--channel', 'conda-forge'];
    const failure = runTool('micromamba', [...args, `${name}=${version}=${build}`], { secondsMax: fetchSecondsMax });
    if (failure !== undefined) return { unavailable: failure };
  }
  const isPinned = JSON.parse(readFileSync(receipt, 'utf8')).sha256 === sha256;
  return isPinned ? { value: join(prefix, 'bin', name) } : { unavailable: `checksum does not match the pin: ${name} ${version}` };
}
