import { createHash } from 'node:crypto';
import { existsSync, mkdirSync, readdirSync, readFileSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { benchFolder } from '../harness/bench-folder.js';
import { runTool } from './tool.js';

const fetchSecondsMax = 600;

/**
 * Downloads jars with Maven, from the repositories in its settings. `folder` contains a pom.xml that pins the versions and
 * a checksums.txt that pins the contents. Returns an error message unless every jar is present with the right checksum.
 */
export function fetchJars(folder: string, into: string): string | undefined {
  const lines = readFileSync(join(folder, 'checksums.txt'), 'utf8').trim().split('\n');
  const wanted = new Map(lines.map((line) => [line.slice(66), line.slice(0, 64)]));
  if ([...wanted.keys()].some((name) => !existsSync(join(into, name)))) {
    // The folder may hold the jars of an earlier pin.
    rmSync(into, { recursive: true, force: true });
    mkdirSync(into, { recursive: true });
    const options = ['--batch-mode', '--quiet', '--strict-checksums', '--file', join(folder, 'pom.xml')];
    const args = [...options, 'dependency:copy-dependencies', '-DincludeScope=runtime', `-DoutputDirectory=${into}`];
    // Maven 3.8 does not lock its local repository, so two runs that download the same file can fail.
    const failure = runTool('flock', [benchFolder, 'mvn', ...args], { secondsMax: fetchSecondsMax });
    if (failure !== undefined) return failure;
  }
  const wrong = readdirSync(into).filter((name) => wanted.get(name) !== sha256(join(into, name)));
  const missing = [...wanted.keys()].filter((name) => !existsSync(join(into, name)));
  return wrong.length + missing.length === 0
    ? undefined
    : `jars are missing or do not match their pinned checksums: ${[...wrong, ...missing].join(', ')}`;
}

function sha256(path: string): string {
  return createHash('sha256').update(readFileSync(path)).digest('hex');
}
