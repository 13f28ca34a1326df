export const summary = 'Metrics collection: agents send samples, and Streams summarizes them in windows';

/** @param {import('../../tools/examples/example-run.js').ExampleRun} example */
export async function run(example) {
  await example.startNode();
  await example.start('the aggregator', ['aggregator.mjs']);
  for (const host of ['web-1', 'web-2']) await example.start(`the agent of ${host}`, ['agent.mjs', host]);
  await example.start('the report', ['report.mjs'], { echo: true });
  await example.untilInterrupted();
}
