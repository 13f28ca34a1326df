import { connect } from '@millrace/client';
import { afterAll, expect, onTestFinished, test } from 'vitest';
import { freePort } from '../../support/cli/command-wrapper.js';
import { newDirectory, removeDirectoriesAfterwards } from '../../support/directory.js';
import { killAll, startNode } from '../../support/node-process.mjs';
import { smallInternalTopics } from '../../support/transactions.js';

removeDirectoriesAfterwards();
afterAll(killAll);

test('a consumer that closes while its node is down leaves its group once the client has reconnected', {
  timeout: 120_000,
}, async () => {
  const longSessions = ['--group-consumer-session-timeout-ms=600000', '--group-consumer-max-session-timeout-ms=600000'];
  const options = ['--gateway', `127.0.0.1:${await freePort()}`, ...longSessions, ...smallInternalTopics];
  const data = await newDirectory();
  const node = await startNode(data, options);
  const client = await connect(node.gateway);
  onTestFinished(() => client.destroy());
  await client.admin.createTopic('orders');
  const closing = new AbortController();
  await client
    .consumer({ group: 'shipping', topics: ['orders'], signal: closing.signal, onPartitionsLost: () => closing.abort() })
    .ready();

  await node.kill('SIGKILL');
  await startNode(data, options);
  await expect.poll(() => client.admin.describeGroup('shipping'), { timeout: 30_000 }).toMatchObject({ members: [] });
});
