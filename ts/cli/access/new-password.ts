import { promptForSecrets, readSecretFile, readSecretInput } from '../client/secrets.js';
import type { Positional, Terminal } from '../command.js';
import type { OptionTable } from '../options.js';
import { UsageError } from '../usage-error.js';

export const userPositional: Positional = { name: 'NAME', help: 'name of the user, without User:' };

export const newPasswordOption = {
  'new-password-file': {
    kind: 'text',
    value: 'FILE',
    help: "file with NAME's password (default: $MILLRACE_NEW_PASSWORD, or stdin, or a prompt)",
  },
} as const satisfies OptionTable;

const advisedLengthMin = 12;

/** Returns the password that a command is to store, as opposed to the one that it logs in with. */
export async function newPassword(name: string, file: string | undefined, terminal: Terminal): Promise<string> {
  const password =
    file === undefined
      ? process.env['MILLRACE_NEW_PASSWORD'] || (await (process.stdin.isTTY ? prompt(name, terminal) : readSecretInput()))
      : readSecretFile('--new-password-file', file);
  if (!password) throw new UsageError(`no password for ${name}; pipe it to stdin, or pass --new-password-file`);
  if (/[\r\n]/.test(password)) throw new UsageError('the new password must be a single line');
  if ([...password].length < advisedLengthMin)
    terminal.error(`millrace: warning: the password has fewer than ${advisedLengthMin} characters, so it may be guessed\n`);
  return password;
}

async function prompt(name: string, terminal: Terminal): Promise<string | undefined> {
  const [first, second] = (await promptForSecrets(terminal, [`New password for ${name}: `, 'Repeat it: '])) ?? [];
  if (first !== second) throw new UsageError('the two passwords differ; nothing was changed');
  return first;
}
