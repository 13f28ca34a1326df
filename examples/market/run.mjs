import { setTimeout as sleep } from 'node:timers/promises';

export const summary = 'A trading page in React, fed by a Kafka producer, while its nodes and its exchange are killed';

/** @param {import('../../tools/examples/example-run.js').ExampleRun} example */
export async function run(example) {
  await example.bundle('page.tsx');
  const origin = await example.reserveOrigin();
  const nodes = await example.startSecuredCluster();
  await example.start('the backend', ['backend.mjs', origin]);
  await example.start('the exchange', ['exchange.mjs']);
  await example.start('the Kafka producer', ['feed.mjs']);
  await example.start('the simulator', ['simulator.mjs']);
  void example.untilInterrupted({ Ann: `${origin}/?visitor=ann`, Ben: `${origin}/?visitor=ben` });
  for (;;) {
    for (const node of nodes) {
      await sleep(20_000);
      await node.kill();
      await sleep(10_000);
      await node.start();
    }
    await example.kill('the exchange');
    await example.start('the exchange', ['exchange.mjs']);
  }
}
