export const summary = 'Stream processing: clicks become sessions and top pages, which a dashboard follows live';

/** @param {import('../../tools/examples/example-run.js').ExampleRun} example */
export async function run(example) {
  const origin = await example.servePage('dashboard.html');
  const gateway = await example.startNode();
  await example.start('the Streams application', ['application.mjs']);
  await example.start('the visitors', ['visitors.mjs']);
  await example.untilInterrupted({ Dashboard: `${origin}/?gateway=${gateway}` });
}
