// Reads passwords and tokens. None comes from the command line, which other users see in ps and which shells keep in their
// history.

import { openSync, readFileSync } from 'node:fs';
import { createInterface } from 'node:readline';
import { text } from 'node:stream/consumers';
import { ReadStream } from 'node:tty';
import type { Terminal } from '../command.js';
import { UsageError } from '../usage-error.js';

/** Editors and `echo` add a line ending. Other white space may be part of a password. */
const withoutLineEnding = (secret: string) => secret.replace(/\r?\n$/, '');

export function readSecretFile(option: string, path: string): string {
  return withoutLineEnding(readFileOfOption(option, path));
}

export function readFileOfOption(option: string, path: string): string {
  try {
    return readFileSync(path, 'utf8');
  } catch (error) {
    const shown = mayBeSecret(option, path) ? '' : `, ${path}`;
    throw new UsageError(`cannot read the file of ${option}${shown} (${(error as NodeJS.ErrnoException).code})`);
  }
}

/**
 * Whether the value may be the secret itself, given in place of its path. A token or a key shows by its PEM header or a long run
 * of base64. A password can look like any path.
 */
function mayBeSecret(option: string, value: string): boolean {
  return option.includes('password') || /-----|[\w+=-]{32}/.test(value);
}

export async function readSecretInput(): Promise<string> {
  return withoutLineEnding(await text(process.stdin));
}

/**
 * Asks each question on the controlling terminal, without echo, so stdin stays free for records. Returns `undefined` if there is
 * no terminal.
 */
export async function promptForSecrets(terminal: Terminal, questions: readonly string[]): Promise<readonly string[] | undefined> {
  const input = terminal.isStderrTty ? openTerminal() : undefined;
  if (input === undefined) return undefined;
  // Without an output stream, readline edits the line but shows nothing.
  const reader = createInterface({ input, terminal: true, historySize: 0 });
  // Raw mode turns Ctrl-C into input. Node restores the terminal's mode when the process exits.
  reader.on('SIGINT', () => {
    terminal.error('\n');
    process.kill(process.pid, 'SIGINT');
  });
  const lines = reader[Symbol.asyncIterator]();
  const secrets: string[] = [];
  for (const question of questions) {
    terminal.error(question);
    secrets.push((await lines.next()).value ?? '');
    terminal.error('\n');
  }
  reader.close();
  input.destroy();
  return secrets;
}

function openTerminal(): ReadStream | undefined {
  try {
    return new ReadStream(openSync('/dev/tty', 'r'));
  } catch {
    return undefined;
  }
}
