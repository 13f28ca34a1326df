import { join } from 'node:path';
import { afterAll, expect, test, vi } from 'vitest';
import { helpExampleOf, runHelpExample } from '../../support/cli/help-example.js';
import { runInProcess } from '../../support/cli/in-process.js';
import { removeDirectoriesAfterwards } from '../../support/directory.js';
import { killAll } from '../../support/node-process.mjs';
import { runHelpExamples } from './help-examples.js';

// Most examples run in this process. help-examples.long.test.ts runs all of them in a shell.

removeDirectoriesAfterwards();
afterAll(killAll);
afterAll(() => void vi.unstubAllEnvs());

/** Matches the examples that use the shell's syntax, the native addon or another program. */
const needsShell = /[|'"<>$]|^millrace (doctor|log|bench) /;

test('the example in every --help runs successfully', { timeout: 120_000 }, () =>
  runHelpExamples(async (commandName, directory, gateway) => {
    const example = await helpExampleOf(commandName);
    if (needsShell.test(example)) return runHelpExample(commandName, directory);
    vi.stubEnv('MILLRACE_BOOTSTRAP', gateway);
    vi.stubEnv('XDG_CONFIG_HOME', directory);
    const [, ...args] = example.split(' ').map((word) => (word.startsWith('./') ? join(directory, word) : word));
    const { status, stdout, stderr } = await runInProcess(args);
    expect({ example, status, said: stdout + stderr }).toEqual({ example, status: 0, said: expect.stringMatching(/./) });
  }),
);
