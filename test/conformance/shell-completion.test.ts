// Completion in real shells. Each script is loaded from where a package installs it, and also as the documentation says.

import { execFile } from 'node:child_process';
import { mkdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { beforeAll, describe, expect, test } from 'vitest';
import { installCommandWrapper } from '../support/cli/command-wrapper.js';
import { newDirectory, removeDirectoriesAfterwards } from '../support/directory.js';

removeDirectoriesAfterwards();

let home: string;

async function run(program: string, ...args: string[]): Promise<string> {
  const env = { PATH: `${home}/bin:${process.env['PATH']}`, HOME: home, TERM: 'dumb', LANG: 'C.UTF-8' };
  const { stdout, stderr } = await promisify(execFile)(program, args, { cwd: home, env, maxBuffer: 16 << 20 });
  expect(stderr).toBe('');
  return stdout;
}

beforeAll(async () => {
  home = await newDirectory();
  installCommandWrapper(join(home, 'bin'), 0);
  mkdirSync(join(home, 'installed'));
  writeFileSync(join(home, 'installed/_millrace'), await run('millrace', 'completion', 'zsh'));
  writeFileSync(join(home, 'installed/millrace.fish'), await run('millrace', 'completion', 'fish'));
  writeFileSync(join(home, 'authority.pem'), '');
  await run('millrace', 'profile', 'set', 'staging', '--bootstrap', 'staging:9080');
});

/**
 * zsh completes only in its line editor, so this types the line, a tab and Ctrl-X on a pseudo-terminal. Ctrl-X saves the line.
 */
async function completeInZsh(setup: string, line: string): Promise<string> {
  writeFileSync(
    join(home, '.zshrc'),
    `autoload -U compinit; ${setup}
    save() { print -rn -- "$BUFFER" > completed; exit }; zle -N save; bindkey -e; bindkey '^X' save
    zle-line-init() { print ready }; zle -N zle-line-init`,
  );
  const driver = `zmodload zsh/zpty; rm -f completed; zpty shell zsh -d -i; zpty -r shell output '*ready*'
    zpty -w -n shell "$1"$'\\t\\x18'; while zpty -r shell output; do :; done; cat completed`;
  return (await run('zsh', '-fc', driver, 'zsh', line)).trimEnd();
}

/** Returns the line with its last word replaced by the offers of fish that start with that word. */
async function completeInFish(setup: string, line: string): Promise<string> {
  const output = await run('fish', '--no-config', '-c', `${setup}; complete --do-complete $argv[1]`, line);
  const start = line.lastIndexOf(' ') + 1;
  const words = output.split('\n').map((offer) => offer.split('\t')[0] ?? '');
  return line.slice(0, start) + words.filter((word) => word.startsWith(line.slice(start))).join(' ');
}

describe.each([
  ['zsh, installed', completeInZsh, 'fpath=(~/installed $fpath); compinit -u'],
  ['zsh, sourced', completeInZsh, 'compinit -u; source <(millrace completion zsh)'],
  ['fish, installed', completeInFish, 'set fish_complete_path ~/installed'],
  ['fish, sourced', completeInFish, 'millrace completion fish | source'],
])('%s', (_, complete, setup) => {
  test.each([
    ['millrace top', 'ic'],
    ['millrace topic tr', 'im'],
    ['millrace consume a b --unt', 'il'],
    ['millrace produce orders --compression zs', 'td'],
    ['millrace produce -z sn', 'appy'],
    ['millrace topic list --profile st', 'aging'],
    ['millrace profile use st', 'aging'],
    ['millrace completion fi', 'sh'],
    ['millrace topic list --ssl-ca auth', 'ority.pem'],
  ])('completes "%s" with "%s"', async (line, rest) => {
    expect(await complete(setup, line)).toBe(line + rest);
  });
});
