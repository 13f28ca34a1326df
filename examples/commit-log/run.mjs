import { rmSync } from 'node:fs';
import { join } from 'node:path';

export const summary = 'A commit log: a ledger loses its disk, and rebuilds its state from the topic';

/** @param {import('../../tools/examples/example-run.js').ExampleRun} example */
export async function run(example) {
  const ledger = (/** @type {string} */ command) => example.finish(['ledger.mjs', ...command.split(' ')]);
  await example.startNode();

  console.log('\nEach command is a new process, which continues from the last snapshot.');
  await ledger('deposit ada 100');
  await ledger('transfer ada bob 30');

  console.log('\nTwo processes spend the same money at once. The order of the log decides.');
  await Promise.all([ledger('transfer ada eve 50'), ledger('transfer ada eve 50')]);

  console.log('\nThe snapshot is lost, so the whole log is replayed.');
  rmSync(join(example.directory, 'ledger.json'));
  await ledger('show');

  console.log('\nThe log also has every earlier state, such as the one after two entries.');
  await ledger('show 2');
}
