import { topicIdBytes } from '@millrace/protocol/ids';
import { expect, onTestFinished, test } from 'vitest';
import { leaderWaitMs } from '../../../ts/gateway/partitions/leader-waits.js';
import { noNode } from '../../../ts/model/cluster.js';
import { StoredNodes } from '../../support/gateway/stored-nodes.js';
import { roundTrip, write } from './requests.js';

// A consumer that loses its connection before its first push resumes from such a position.
test('a subscription that resumes without a leader epoch while its partition is offline later reads from a follower', async () => {
  const nodes = await StoredNodes.start([2, 2]);
  onTestFinished(() => nodes.stop());
  const { cluster, test: gateway } = nodes.node(1);
  const client = await nodes.connect(1);
  await write(client, 'a', 1);
  nodes.elect(1, noNode);
  const { topicId } = cluster.topics.get('t') ?? expect.unreachable();
  const partitions = [{ partition: 1, start: { position: { topicId: topicIdBytes(topicId), offset: 0 } } }];
  const subscribed = client.request({
    subscribe: { subscriptionId: 1, topic: 't', partitions, credit: 1000, filter: { keys: { keys: [] } } },
  });
  await roundTrip(client);
  gateway.clock.advance(leaderWaitMs + 100);
  expect(await subscribed).toMatchObject({ subscribe: { partitions: [{ partition: 1 }] } });
  nodes.elect(1, 2);
  await expect.poll(() => client.pushes, { timeout: 20_000 }).toBeGreaterThan(0);
});
