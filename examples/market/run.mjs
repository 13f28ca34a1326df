import { setTimeout as sleep } from 'node:timers/promises';

export const summary = 'Live data in React: visitors watch a few of 1,000 prices and their own orders, while nodes are killed';

/** @param {import('../../tools/examples/example-run.js').ExampleRun} example */
export async function run(example) {
  await example.bundle('page.tsx');
  const origin = await example.reserveOrigin();
  const nodes = await example.startSecuredCluster();
  await example.start('the exchange', ['exchange.mjs']);
  await example.start('the backend', ['backend.mjs', origin]);
  const links = { Ann: `${origin}/?visitor=ann`, Ben: `${origin}/?visitor=ben` };
  await Promise.all([example.untilInterrupted(links), killInTurn(nodes)]);
}

/** @param {readonly import('../../tools/examples/example-run.js').ExampleNode[]} nodes */
async function killInTurn(nodes) {
  for (;;) {
    for (const node of nodes) {
      await sleep(20_000);
      await node.kill();
      await sleep(10_000);
      await node.start();
    }
  }
}
