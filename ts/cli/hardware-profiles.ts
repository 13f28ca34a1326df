// Finds, reads and writes hardware profiles. A hardware profile is a JSON file of node settings that suit one kind of machine. It
// is either bundled, in hardware-profiles/ at the root, or "tuned": measured by `millrace tune` and stored with a data directory,
// where `millrace start` finds it.

import { existsSync, mkdirSync, readdirSync, readFileSync, renameSync, writeFileSync } from 'node:fs';
import { dirname, join, resolve } from 'node:path';
import { fileURLToPath } from 'node:url';
import { suggestion } from '@millrace/common/nearest';
import { type HardwareProfile, readProfile } from '../model/config/hardware-profile.js';
import { UsageError } from './usage-error.js';

// This path works from both ts/cli and dist/cli, which are two levels below the root.
const bundledDirectory = fileURLToPath(new URL('../../hardware-profiles/', import.meta.url));

const tunedFileName = 'hardware-profile.json';

export interface FoundProfile {
  readonly file: string;
  readonly profile: HardwareProfile;
}

/**
 * Where `millrace tune` writes the profile for a data directory: inside it, or next to it if the directory does not exist
 * yet.
 */
export function tunedProfileFile(data: string): string {
  return existsSync(data) ? join(data, tunedFileName) : siblingFile(data);
}

function siblingFile(data: string): string {
  return `${resolve(data)}.${tunedFileName}`;
}

/**
 * Loads the requested profile, given by name or path. If none was requested, loads the first tuned profile that one of the
 * data directories has.
 */
export function findProfile(requested: string | undefined, directories: readonly string[]): FoundProfile | undefined {
  if (requested !== undefined) return load(isFile(requested) ? requested : bundledFile(requested));
  const tuned = directories.flatMap((data) => [join(data, tunedFileName), siblingFile(data)]).find((file) => existsSync(file));
  return tuned === undefined ? undefined : load(tuned);
}

function isFile(requested: string): boolean {
  return requested.includes('/') || requested.endsWith('.json');
}

function bundledFile(name: string): string {
  const names = bundledProfiles();
  if (names.includes(name)) return join(bundledDirectory, `${name}.json`);
  const hint = `use one of ${names.join(', ')}, or the path of a profile file`;
  throw new UsageError(`unknown hardware profile "${name}"${suggestion(name, names)} (${hint})`);
}

export function bundledProfiles(): readonly string[] {
  const names = readdirSync(bundledDirectory).filter((file) => file.endsWith('.json') && file !== 'schema.json');
  return names.map((file) => file.slice(0, -'.json'.length)).sort();
}

function load(file: string): FoundProfile {
  const profile = readProfile(file, parse(file));
  if (!profile.ok) throw new UsageError(profile.error);
  return { file, profile: profile.value };
}

function parse(file: string): unknown {
  try {
    return JSON.parse(readFileSync(file, 'utf8'));
  } catch (error) {
    throw new UsageError(`hardware profile ${file} cannot be read: ${(error as Error).message}`);
  }
}

/** Writes the profile atomically, because a node may be starting at the same time. */
export function writeProfile(file: string, profile: HardwareProfile): void {
  try {
    mkdirSync(dirname(file), { recursive: true });
    writeFileSync(`${file}.new`, `${JSON.stringify(profile, rounded, 2)}\n`);
    renameSync(`${file}.new`, file);
  } catch (error) {
    throw new UsageError(`cannot write the profile: ${(error as Error).message}`);
  }
}

/** Rounds to four significant digits, which is all the precision that the measurements have. */
function rounded(_name: string, value: unknown): unknown {
  return typeof value === 'number' && !Number.isInteger(value) ? Number(value.toPrecision(4)) : value;
}
