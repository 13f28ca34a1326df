import { readFileSync } from 'node:fs';

export const summary = 'Change data capture: a page follows a PostgreSQL table live (needs PostgreSQL installed)';

const read = (/** @type {string} */ file) => readFileSync(new URL(file, import.meta.url), 'utf8');

/** @param {import('../../tools/examples/example-run.js').ExampleRun} example */
export async function run(example) {
  const origin = await example.servePage('stock.html');
  const postgres = await example.startPostgres();
  await postgres.query(read('schema.sql'));
  const gateway = await example.startNode();
  const options = ['--bootstrap', gateway, '--listen', '127.0.0.1:0', '--allow-path', '.'];
  const worker = JSON.parse(await example.start('a Connect worker', [example.millrace, 'connect', ...options]));

  const response = await fetch(`${worker.url}/connectors/shop/config`, {
    method: 'PUT',
    headers: { 'content-type': 'application/json' },
    body: read('connector.json'),
  });
  if (!response.ok) throw new Error(`the connector was rejected: ${await response.text()}`);

  await example.start('the shop', ['shop.mjs']);
  await example.untilInterrupted({
    Page: `${origin}/?gateway=${gateway}`,
    Database: `psql postgres://${postgres.user}:${postgres.password}@${postgres.host}:${postgres.port}`,
  });
}
