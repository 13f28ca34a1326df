import { execFile } from 'node:child_process';
import { resolve } from 'node:path';
import { promisify } from 'node:util';
import { beforeAll, expect, test } from 'vitest';
import { newDirectory, removeDirectoriesAfterwards } from '../../support/directory.js';

removeDirectoriesAfterwards();

const execute = promisify(execFile);
const driver = resolve(process.env['CARGO_TARGET_DIR'] ?? 'target', 'release/millrace-bench');

beforeAll(() => execute('cargo', ['build', '--release', '--locked', '--quiet', '--package', 'millrace-bench']), 600_000);

/** Runs a program of bench/scenarios, whose header says when it fails, and returns its lines of JSON. */
async function run(program: string, ...options: string[]) {
  const common = ['--directory', await newDirectory(), '--native', driver];
  const { stdout } = await execute(process.execPath, [`dist/bench/scenarios/${program}.js`, ...common, ...options]);
  return stdout
    .trim()
    .split('\n')
    .map((line) => JSON.parse(line));
}

// Each node needs a hard limit of about 17,000 open files.
test('20,000 visitors have the right rows after a rolling restart and a kill -9', { timeout: 900_000 }, async () => {
  const steps = await run('visitors-faults', '--visitors', '20000');
  expect(steps).toHaveLength(6);
  for (const { liveCounts, wrongCount, problems } of steps) {
    expect({ wrongCount, problems }).toEqual({ wrongCount: 0, problems: [] });
    expect(liveCounts[0] + liveCounts[1] + liveCounts[2]).toBe(20_000);
  }
  // Every fault has displaced a large part of the crowd.
  for (const { events } of steps.slice(1, 5)) expect(events.dial).toBeGreaterThan(6000);
});

test('400 visitors outlast hostile tokens, anonymous floods and the restart of a node', { timeout: 300_000 }, async () => {
  const [measurement] = await run('visitors-attack', '--case', '5000 visitors', '--quick');
  // Each visitor has chosen its node at random, so 133 were on the one that restarts, with a standard deviation of 9.
  expect(measurement.ours_reconnections[0]).toBeGreaterThan(90);
});
