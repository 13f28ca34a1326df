import { existsSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import type { Peer } from './outcome.js';
import { runTool } from './tool.js';

/** One build of conda-forge's, which has a program of its own name. */
export interface CondaPackage {
  readonly name: string;
  readonly version: string;
  readonly build: string;
  readonly sha256: string;
}

const fetchSecondsMax = 600;

/** By micromamba, once, with the libraries that it needs: the program's path below `prefix`. */
export function condaProgram({ name, version, build, sha256 }: CondaPackage, prefix: string): Peer<string> {
  // What micromamba has held the package against when it came.
  const receipt = join(prefix, 'conda-meta', `${name}-${version}-${build}.json`);
  if (!existsSync(receipt)) {
    const args = ['create', '--quiet', '--yes', '--prefix', prefix, '--override-channels', '--channel', 'conda-forge'];
    const complaint = runTool('micromamba', [...args, `${name}=${version}=${build}`], { secondsMax: fetchSecondsMax });
    if (complaint !== undefined) return { lacks: complaint };
  }
  const isPinned = JSON.parse(readFileSync(receipt, 'utf8')).sha256 === sha256;
  return isPinned ? { value: join(prefix, 'bin', name) } : { lacks: `not what was pinned: ${name} ${version}` };
}
