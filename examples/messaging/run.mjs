export const summary = 'Requests between services: a shop changes its schema while billing keeps running';

/** @param {import('../../tools/examples/example-run.js').ExampleRun} example */
export async function run(example) {
  await example.startNode();
  await example.start('billing', ['billing.mjs']);
  for (const release of ['1', '2', '3']) await example.finish(['shop.mjs', release]);
  await example.untilInterrupted();
}
