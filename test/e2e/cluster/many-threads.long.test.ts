import { connect } from '@millrace/client';
import { afterEach, test } from 'vitest';
import { removeDirectoriesAfterwards } from '../../support/directory.js';
import { killAll } from '../../support/node-process.mjs';
import { checkForwarding, startWithThreads } from './many-threads.js';
import { SdkLoad } from './sdk-load.js';

removeDirectoriesAfterwards();
afterEach(killAll);

test.for([1, 3])(
  '%i node(s) with 32 data threads and 4 GiB lose nothing when one is killed',
  { timeout: 500_000 },
  async (size) => {
    const cluster = await startWithThreads(size, 32);
    if (size > 1) await checkForwarding(cluster, 32);
    const client = await connect(cluster.gateways);
    await client.admin.createTopic('t', { partitions: 64 });
    const load = new SdkLoad(client, 't', 64);
    await load.progress();
    await cluster.node(1).kill('SIGKILL');
    await cluster.start(1);
    await load.progress();
    await load.finish();
    await client.close();
  },
);
