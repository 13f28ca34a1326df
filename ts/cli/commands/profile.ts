// The commands that start with `millrace profile`.

import { resolve } from 'node:path';
import { formatAddress } from '@millrace/common/quantities';
import { bootstrapAddresses, connectionOptions, printResult, sslPathsOf, tableOptions } from '../client/bootstrap.js';
import { listing } from '../client/columns.js';
import { credentialsOf } from '../client/credentials.js';
import {
  type ConnectionSettings,
  environmentSettings,
  existingProfile,
  isProfileName,
  profilesPath,
  profileVariable,
  readProfiles,
  writeProfiles,
} from '../client/profiles.js';
import { defineCommand, type Invocation, type Terminal } from '../command.js';
import { UsageError } from '../usage-error.js';

const namePositional = { name: 'PROFILE', help: 'profile name' };

const setOptions = {
  ...connectionOptions,
  bootstrap: {
    ...connectionOptions.bootstrap,
    help: 'gateway addresses, with https:// in front for TLS (default: $MILLRACE_BOOTSTRAP)',
  },
  kafka: { kind: 'text', value: 'HOST:PORT,…', help: 'Kafka listeners at which millrace load --kafka may use the credentials' },
  'ask-password': { kind: 'flag', help: 'store no password, so that each command asks for it' },
} as const;

export const profileSet = defineCommand({
  summary: "Save a cluster's addresses and credentials under a name, from the options or else the environment",
  example: 'millrace profile set local --bootstrap 127.0.0.1:9080',
  positionals: [{ ...namePositional, help: 'profile name; a profile that has this name is replaced' }],
  options: setOptions,
  async run({ options, positionals: [name = ''] }, terminal): Promise<'done'> {
    if (!isProfileName(name))
      throw new UsageError(`a profile name must be 1 to 64 letters, digits, dots, dashes or underscores, not "${name}"`);
    const profile = await profileFrom(options, terminal);
    const profiles = readProfiles();
    profiles.byName.set(name, profile);
    writeProfiles(profiles);
    const next = profiles.current === name ? '' : `; select it with --profile ${name}, or with millrace profile use ${name}`;
    terminal.out(`saved ${name} in ${profilesPath()}: ${profile.bootstrap}, login: ${loginText(profile)}${next}\n`);
    return 'done';
  },
});

async function profileFrom(options: Invocation<typeof setOptions>['options'], terminal: Terminal): Promise<ConnectionSettings> {
  const environment = environmentSettings(options.bootstrap !== undefined);
  const bootstrap = options.bootstrap ?? environment.bootstrap;
  if (bootstrap === undefined) throw new UsageError('a profile needs addresses; pass --bootstrap, or set MILLRACE_BOOTSTRAP');
  // With an explicit scheme, no later option or variable can change whether the profile uses TLS.
  const addresses = bootstrapAddresses(options, { ...environment, bootstrap }).map(
    (address) => `${address.ssl === undefined ? 'http' : 'https'}://${formatAddress(address)}`,
  );
  const paths = Object.entries(sslPathsOf(options, environment)).flatMap(([name, path]) => (path ? [[name, resolve(path)]] : []));
  const cluster = { bootstrap: addresses.join(','), kafka: options.kafka, ...Object.fromEntries(paths) };
  if (options['ask-password']) {
    const user = options.user ?? environment.user;
    if (user && (options['password-file'] ?? options['token-file']) === undefined) return { ...cluster, user };
    throw new UsageError('--ask-password needs --user, and cannot be used with --password-file or --token-file');
  }
  const auth = await credentialsOf(options, environment, terminal);
  return auth === undefined || 'token' in auth
    ? { ...cluster, ...auth }
    : { ...cluster, user: auth.username, password: auth.password };
}

function loginText({ user, password, token, 'ssl-cert': certificate }: ConnectionSettings): string {
  if (token !== undefined) return 'token';
  if (user !== undefined) return password === undefined ? `${user} (asks for the password)` : user;
  return certificate === undefined ? 'none' : 'certificate';
}

export const profileUse = defineCommand({
  summary: 'Make a profile the current one, which commands use if no option or variable names a cluster',
  example: 'millrace profile use local',
  positionals: [{ ...namePositional, isOptional: true }],
  options: { none: { kind: 'flag', help: 'have no current profile' } },
  run({ options, positionals: [name] }, terminal) {
    if (options.none === (name !== undefined)) throw new UsageError('give either the name of a profile or --none');
    const profiles = readProfiles();
    if (name !== undefined) existingProfile(profiles, name);
    writeProfiles({ ...profiles, current: name });
    terminal.out(name === undefined ? 'no profile is current\n' : `the current profile is ${name}\n`);
    for (const variable of ['MILLRACE_BOOTSTRAP', profileVariable].filter((each) => process.env[each]))
      terminal.error(`millrace: warning: ${variable} is set in this shell, and overrides the current profile; unset it\n`);
    return 'done';
  },
});

export const profileList = defineCommand({
  summary: 'List the profiles, without their secrets',
  example: 'millrace profile list',
  options: tableOptions,
  run({ options }, terminal) {
    const { current, byName } = readProfiles();
    const profiles = [...byName].map(([name, profile]) => {
      return { name, isCurrent: name === current, bootstrap: profile.bootstrap ?? '', login: loginText(profile) };
    });
    const rows = profiles.map(({ name, isCurrent, bootstrap, login }) => [name, isCurrent ? 'yes' : 'no', bootstrap, login]);
    return printResult(terminal, options, profiles, listing(options, ['profile', 'current', 'gateways', 'login'], rows));
  },
});

export const profileDelete = defineCommand({
  summary: 'Delete a profile and the credentials that it stores',
  example: 'millrace profile delete local',
  positionals: [namePositional],
  options: {},
  run({ positionals: [name = ''] }, terminal) {
    const profiles = readProfiles();
    existingProfile(profiles, name);
    profiles.byName.delete(name);
    if (profiles.current === name) profiles.current = undefined;
    writeProfiles(profiles);
    terminal.out(`deleted ${name}\n`);
    return 'done';
  },
});
