// Profiles: named clusters with their credentials, in a file that only its owner can read.
//
// A command's cluster comes from the first of these: --profile, --bootstrap, either MILLRACE_BOOTSTRAP or MILLRACE_CLI_PROFILE,
// the current profile, the default address. A profile's credentials are used only if the profile has chosen the cluster, and so
// reach only the cluster at its addresses.

import { existsSync, mkdirSync, readFileSync, renameSync, rmSync, statSync, writeFileSync } from 'node:fs';
import { homedir } from 'node:os';
import { dirname, join } from 'node:path';
import { isObject, tryParseJson } from '@millrace/common/json';
import { suggestion } from '@millrace/common/nearest';
import { UsageError } from '../usage-error.js';

/** The environment variable that holds each setting of a connection. */
const variableNames = {
  bootstrap: 'MILLRACE_BOOTSTRAP',
  'ssl-ca': 'MILLRACE_SSL_CA',
  'ssl-cert': 'MILLRACE_SSL_CERT',
  'ssl-key': 'MILLRACE_SSL_KEY',
  user: 'MILLRACE_USER',
  password: 'MILLRACE_PASSWORD',
  token: 'MILLRACE_TOKEN',
} as const;

export const profileVariable = 'MILLRACE_CLI_PROFILE';

/** Whether a profile may have this name. Shell completion prints the names, so they must have no special characters. */
export const isProfileName = (name: string) => /^\w[\w.-]{0,63}$/.test(name);

/** The settings of a connection, from a profile or the environment. `kafka` lists the listeners for `millrace load --kafka`. */
export type ConnectionSettings = { readonly [Name in keyof typeof variableNames | 'kafka']?: string | undefined };

export interface Profiles {
  current: string | undefined;
  readonly byName: Map<string, ConnectionSettings>;
}

/** The options that choose a cluster. */
export interface ClusterChoice {
  readonly profile?: string | undefined;
  readonly bootstrap?: string | undefined;
  readonly kafka?: string | undefined;
}

export function profilesPath(): string {
  return join(process.env['XDG_CONFIG_HOME'] || join(homedir(), '.config'), 'millrace', 'profiles.json');
}

/** Reads the file of profiles. No error quotes its content, which includes secrets. */
export function readProfiles(): Profiles {
  const path = profilesPath();
  if (!existsSync(path)) return { current: undefined, byName: new Map() };
  const [{ mode }, text] = withFileErrors('read', () => [statSync(path), readFileSync(path, 'utf8')] as const);
  if ((mode & 0o077) !== 0)
    throw new UsageError(`${path} may hold secrets, and other users have access to it; run chmod 600 on it`);
  const { current, profiles }: { current?: unknown; profiles?: unknown } = Object(tryParseJson(text));
  if (!isObject(profiles) || !Object.entries(profiles).every(isProfile) || typeof (current ?? '') !== 'string')
    throw new UsageError(`${path} is not a valid file of profiles; correct it, or delete it and run millrace profile set`);
  const byName = new Map(Object.entries(profiles as Record<string, ConnectionSettings>));
  return { current: (current ?? undefined) as string | undefined, byName };
}

function isProfile([profileName, value]: [string, unknown]): boolean {
  const isSetting = ([name, text]: [string, unknown]) => (name === 'kafka' || name in variableNames) && typeof text === 'string';
  return isProfileName(profileName) && isObject(value) && Boolean(value['bootstrap']) && Object.entries(value).every(isSetting);
}

/** Replaces the file of profiles in one step. The new file is private from its creation. */
export function writeProfiles({ current, byName }: Profiles): void {
  const path = profilesPath();
  const temporary = `${path}.${process.pid}`;
  const text = `${JSON.stringify({ current, profiles: Object.fromEntries(byName) }, undefined, 2)}\n`;
  withFileErrors('write', () => {
    mkdirSync(dirname(path), { recursive: true, mode: 0o700 });
    try {
      writeFileSync(temporary, text, { mode: 0o600, flag: 'wx', flush: true });
      renameSync(temporary, path);
    } finally {
      rmSync(temporary, { force: true });
    }
  });
}

function withFileErrors<T>(verb: string, action: () => T): T {
  try {
    return action();
  } catch (error) {
    throw new UsageError(`cannot ${verb} ${profilesPath()} (${(error as NodeJS.ErrnoException).code})`);
  }
}

export function existingProfile({ byName }: Profiles, name: string): ConnectionSettings {
  const profile = byName.get(name);
  if (profile !== undefined) return profile;
  throw new UsageError(`there is no profile "${name}"${suggestion(name, [...byName.keys()])} (see millrace profile list)`);
}

/**
 * Returns the settings in the environment. With `isOtherCluster` it returns none if they include addresses, because the
 * credentials then belong to the cluster at those addresses.
 */
export function environmentSettings(isOtherCluster = false): ConnectionSettings {
  if (isOtherCluster && process.env[variableNames.bootstrap]) return {};
  return Object.fromEntries(Object.entries(variableNames).map(([name, variable]) => [name, process.env[variable] || undefined]));
}

/** The addresses that a command connects to, and the defaults of its other connection options. */
export interface Connection extends ConnectionSettings {
  /** The name of the profile that has chosen the cluster, if one has. */
  readonly profile?: string;
}

export function chooseConnection({ profile: named, bootstrap, kafka }: ClusterChoice): Connection {
  const environment = environmentSettings();
  if ((named ?? bootstrap ?? kafka) === undefined && environment.bootstrap !== undefined && process.env[profileVariable])
    throw new UsageError(`${variableNames.bootstrap} and ${profileVariable} both name a cluster; unset one, or pass --profile`);
  const withoutProfile = { ...environment, bootstrap: bootstrap ?? environment.bootstrap, kafka };
  if (named === undefined && (withoutProfile.bootstrap ?? kafka) !== undefined) return withoutProfile;
  const profiles = readProfiles();
  const name = named ?? (process.env[profileVariable] || profiles.current);
  if (name === undefined) return withoutProfile;
  const profile = existingProfile(profiles, name);
  return {
    ...withOverrides(profile, environmentSettings(true)),
    profile: name,
    bootstrap: bootstrap === undefined ? profile.bootstrap : listedAddresses('bootstrap', bootstrap, name, profile),
    kafka: kafka === undefined ? undefined : listedAddresses('kafka', kafka, name, profile),
  };
}

/** A login or a client certificate is replaced as a whole, so that no user is tried with the password of another. */
function withOverrides(profile: ConnectionSettings, overrides: ConnectionSettings): ConnectionSettings {
  const { user, password, token } = (overrides.user ?? overrides.token) === undefined ? profile : overrides;
  const { 'ssl-cert': cert, 'ssl-key': key } = overrides['ssl-cert'] === undefined ? profile : overrides;
  const ca = overrides['ssl-ca'] ?? profile['ssl-ca'];
  return { 'ssl-ca': ca, 'ssl-cert': cert, 'ssl-key': key, user, password: overrides.password ?? password, token };
}

/** Returns the profile's own entries for the given addresses, so that an option can neither add a host nor turn TLS off. */
function listedAddresses(option: 'bootstrap' | 'kafka', given: string, name: string, profile: ConnectionSettings): string {
  const hostAndPort = (text: string) => text.trim().replace(/^\w+:\/\/|\/$/g, '');
  const listed = profile[option]?.split(',') ?? [];
  const find = (text: string) => {
    const entry = listed.find((each) => hostAndPort(each) === hostAndPort(text));
    if (entry !== undefined) return entry;
    throw new UsageError(
      `the profile ${name} does not list --${option} ${text}, so its credentials are not sent there; leave out --profile, or add the address with millrace profile set`,
    );
  };
  return given.split(',').map(find).join(',');
}
