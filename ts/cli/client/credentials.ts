// Decides which user and password, or which token, a command logs in with.

import type { Terminal } from '../command.js';
import type { OptionTable } from '../options.js';
import { UsageError } from '../usage-error.js';
import type { ConnectionSettings } from './profiles.js';
import { promptForSecrets, readSecretFile } from './secrets.js';

export const credentialOptions = {
  user: { kind: 'text', value: 'NAME', help: 'log in as this user (default: $MILLRACE_USER)' },
  'password-file': {
    kind: 'text',
    value: 'FILE',
    help: "file with that user's password (default: $MILLRACE_PASSWORD, or a prompt)",
  },
  'token-file': { kind: 'text', value: 'FILE', help: 'log in with the token in this file (default: $MILLRACE_TOKEN)' },
} as const satisfies OptionTable;

type CredentialOptions = { readonly [Name in keyof typeof credentialOptions]: string | undefined };

/** Credentials in the form that the SDK's `auth` option takes. */
export type Credentials = { readonly username: string; readonly password: string } | { readonly token: string };

/**
 * Returns the credentials from the options, or else from the environment or the profile, or `undefined` if there are none. A
 * token in the environment wins over a user there, so that it can be tried in a shell that has the admin's variables.
 */
export async function credentialsOf(
  options: CredentialOptions,
  defaults: ConnectionSettings,
  terminal: Terminal,
): Promise<Credentials | undefined> {
  const { user, 'password-file': passwordFile, 'token-file': tokenFile } = options;
  const wantsPassword = user !== undefined || passwordFile !== undefined;
  if (tokenFile !== undefined) {
    if (wantsPassword) throw new UsageError('--token-file cannot be used with --user or --password-file');
    return withToken('the file of --token-file', readSecretFile('--token-file', tokenFile));
  }
  if (defaults.token && !wantsPassword) return withToken('MILLRACE_TOKEN', defaults.token);
  const username = user ?? defaults.user;
  if (!username) {
    if (wantsPassword) throw new UsageError('the user has no name; pass --user NAME');
    return undefined;
  }
  if (passwordFile !== undefined) return { username, password: readSecretFile('--password-file', passwordFile) };
  // The default password is not tried for another user than the default one.
  if (defaults.password && username === (defaults.user ?? username)) return { username, password: defaults.password };
  const [password] = (await promptForSecrets(terminal, [`Password for ${username}: `])) ?? [];
  if (password) return { username, password };
  throw new UsageError(`no password for ${username}; pass --password-file, or set MILLRACE_USER and MILLRACE_PASSWORD`);
}

function withToken(source: string, text: string): Credentials {
  const token = text.trim();
  if (!/^[!-~]+$/.test(token)) throw new UsageError(`${source} must hold one token and nothing else`);
  return { token };
}

/** The HTTP header that carries the credentials. */
export function authorizationHeader(credentials: Credentials | undefined): Readonly<Record<string, string>> {
  if (credentials === undefined) return {};
  if ('token' in credentials) return { authorization: `Bearer ${credentials.token}` };
  return { authorization: `Basic ${Buffer.from(`${credentials.username}:${credentials.password}`).toString('base64')}` };
}
