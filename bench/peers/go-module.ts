import { existsSync, mkdirSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import type { Peer } from './outcome.js';
import { runTool } from './tool.js';

/** A Go module whose root package is a program. It is pinned by go.mod and go.sum in a folder next to this file. */
interface GoProgram {
  readonly folder: string;
  readonly module: string;
  readonly version: string;
}

const buildSecondsMax = 600;

/** Builds the program into the cache, once, and returns its path. */
export function buildGoProgram(cache: string, { folder, module, version }: GoProgram): Peer<string> {
  const [, , repository] = module.split('/');
  const program = join(cache, `${repository}-${version}`);
  if (existsSync(program)) return { value: program };
  mkdirSync(cache, { recursive: true });
  // The compiled file is in dist/bench/peers.
  const cwd = fileURLToPath(new URL(`../../../bench/peers/${folder}`, import.meta.url));
  const args = ['build', '-mod=readonly', '-o', program, module];
  const failure = runTool('go', args, { cwd, secondsMax: buildSecondsMax });
  return failure === undefined ? { value: program } : { unavailable: failure };
}
