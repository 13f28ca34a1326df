import { spawnSync } from 'node:child_process';
import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, test } from 'vitest';
import { installedCondaProgram } from '../../bench/peers/installed.js';
import { root } from '../support/cli/command-wrapper.js';

const folder = join(root, '.github/workflows');

describe.each(readdirSync(folder))('the workflow %s', (name) => {
  const workflow = readFileSync(join(folder, name), 'utf8');

  test('passes actionlint, which rejects it with a misspelled key', async () => {
    const actionlint = await installedCondaProgram('actionlint', 'actionlint');
    const lint = (input: string) => spawnSync(actionlint, ['-'], { input, encoding: 'utf8' });
    expect(lint(workflow)).toMatchObject({ stdout: '', status: 0 });
    expect(lint(workflow.replace('runs-on:', 'run-on:'))).toMatchObject({ status: 1 });
  });

  test('pins every action to a commit', () => {
    const actions = workflow.match(/uses: \S+/g) ?? [];
    expect(actions).not.toEqual([]);
    expect(actions.filter((action) => !/@[0-9a-f]{40}$/.test(action))).toEqual([]);
  });
});
