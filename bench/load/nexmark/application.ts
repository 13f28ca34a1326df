// Runs one Nexmark query with `@millrace/streams` until it is stopped. It prints "reached" when it has read COUNT records.
// ```
// node dist/bench/load/nexmark/application.js GATEWAY QUERY GUARANTEE APPLICATION_ID STATE_DIRECTORY COUNT
// ```
import * as streams from '@millrace/streams';
import { nexmarkTopology } from './queries.js';

const [bootstrap = '', query = '', guarantee, applicationId = '', stateDirectory = '', count] = process.argv.slice(2);
let remaining = Number(count);
const topology = nexmarkTopology(streams, query, `${applicationId}-out`, () => {
  if (--remaining === 0) console.log('reached');
});
// Exiting lets a profiler write its file.
process.once('SIGTERM', () => process.exit());
await streams.start(topology, {
  applicationId,
  bootstrap,
  stateDirectory,
  guarantee: guarantee === 'exactly-once' ? guarantee : 'at-least-once',
  commitIntervalMs: 1000,
});
