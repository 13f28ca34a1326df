// One worker of the queue in kill.long.test.ts. Its argument has the gateways and the login, as JSON. A job's value is its kind
// and a number. The worker prints one line per event: `handled`, `acknowledged` or `rejected`, and the job's value.

import { writeSync } from 'node:fs';
import { connect, text } from '@millrace/client';

const { gateways, ...login } = JSON.parse(process.argv[2] ?? '');
const client = await connect(gateways, login);
const queue = client.queue({
  group: 'workers',
  topics: ['jobs'],
  from: 'beginning',
  prefetch: 20,
  retryDelayMs: 20,
  valueDeserializer: text.deserialize,
  // Handlers throw on purpose, and settling a job fails when its partition has a new leader.
  onError: () => undefined,
});

await queue.run({
  concurrency: 20,
  eachMessage: async (job) => {
    // The write is synchronous, so that a kill cannot lose the line of a job that is then acknowledged.
    const print = (/** @type {string} */ event) => writeSync(1, `${event} ${job.value}\n`);
    const [kind] = String(job.value).split('-');
    const isFirstDelivery = job.deliveryCount === 1;
    if (kind === 'crashing') process.kill(process.pid, 'SIGKILL');
    if (kind === 'failing' || (kind === 'flaky' && isFirstDelivery)) throw new Error('the job has failed');
    if (kind === 'postponed' && isFirstDelivery) return job.release({ delayMs: 3000 });
    if (kind === 'rejected') {
      await job.reject();
      print('rejected');
      return;
    }
    print('handled');
    await job.acknowledge();
    print('acknowledged');
  },
});
