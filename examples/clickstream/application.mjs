// Runs the topology. Start it several times, and the instances share the partitions.
// `npm run example -- clickstream` starts one. To run it by hand, install @millrace/streams and set GATEWAY.
import { connect } from '@millrace/client';
import { start } from '@millrace/streams';
import { topology } from './topology.mjs';

const bootstrap = process.env['GATEWAY'] ?? '127.0.0.1:9080';
const client = await connect(bootstrap);
await client.admin.ensureTopic('clicks', { partitions: 4 });
await client.close();

const application = await start(topology, {
  applicationId: 'clickstream',
  bootstrap,
  guarantee: 'exactly-once',
  commitIntervalMs: 250,
});
for (const signal of ['SIGINT', 'SIGTERM']) process.on(signal, () => application.close());
console.log('the application is running');
await application.closed;
