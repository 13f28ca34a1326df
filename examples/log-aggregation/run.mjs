export const summary = 'Log aggregation: a Connect worker collects rotating log files into one topic and one archive';

/** @param {import('../../tools/examples/example-run.js').ExampleRun} example */
export async function run(example) {
  const { directory, millrace } = example;
  const gateway = await example.startNode();
  example.env['MILLRACE_BOOTSTRAP'] = gateway;
  await example.start('the error monitor', ['errors.mjs'], { echo: true });
  await example.start('a Connect worker', [millrace, 'connect', '--listen', '127.0.0.1:0', '--allow-path', directory]);

  /** @param {string} name @param {string} plugin @param {string[]} settings */
  const createConnector = (name, plugin, ...settings) =>
    example.finish([
      millrace,
      'connector',
      'create',
      name,
      '--class',
      plugin,
      ...settings.map((setting) => `--config=${setting}`),
    ]);
  await createConnector('collect', 'file-source', `file=${directory}/logs/*.log`, 'topic=logs');
  await createConnector('archive', 'file-sink', 'topics=logs', `file=${directory}/archive.log`);

  await example.start('the services', ['services.mjs']);
  await example.untilInterrupted({ Archive: `${directory}/archive.log`, Connectors: `http://${gateway}/#/connectors` });
}
