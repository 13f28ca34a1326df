// Reduces each series to one summary per two seconds. Start it several times, and the instances share the series.
import { connect } from '@millrace/client';
import { serdes, start, Topology, tumbling } from '@millrace/streams';

const bootstrap = process.env['GATEWAY'] ?? '127.0.0.1:9080';
const client = await connect(bootstrap);
// Samples are kept for an hour, and the much smaller summaries for 30 days.
await client.admin.ensureTopic('samples', { partitions: 2, configs: { 'retention.ms': '3600000' } });
await client.admin.ensureTopic('summaries', { configs: { 'retention.ms': '2592000000' } });
await client.close();

/** @type {import('@millrace/streams').Serde<number>} */
const sample = serdes.json();
const topology = new Topology({ onError: { deadLetterTopic: 'bad-samples' } });
topology
  .stream('samples', { value: sample })
  .groupByKey()
  // A sample counts in the window of its own timestamp, if it is at most a second late.
  .windowedBy(tumbling({ sizeMs: 2000, graceMs: 1000 }))
  .aggregate(
    () => ({ count: 0, sum: 0, min: Number.MAX_VALUE, max: -Number.MAX_VALUE }),
    ({ count, sum, min, max }, value) => ({
      count: count + 1,
      sum: sum + value,
      min: Math.min(min, value),
      max: Math.max(max, value),
    }),
    { name: 'windows', emit: 'final' },
  )
  .toStream()
  .map((summary, window) => [window.key, { start: window.start, ...summary }])
  .to('summaries');

const application = await start(topology, { applicationId: 'metrics', bootstrap, commitIntervalMs: 250 });
for (const signal of ['SIGINT', 'SIGTERM']) process.on(signal, () => application.close());
console.log('the aggregator is running');
await application.closed;
