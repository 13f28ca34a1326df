import { afterAll, beforeAll, expect, test } from 'vitest';
import { removeDirectoriesAfterwards } from '../../support/directory.js';
import type { Client } from '../../support/gateway/client.js';
import { killAll } from '../../support/node-process.mjs';
import { LimitSite, siteOptions } from '../../support/security/limit-site.js';
import { startSecuredNode } from '../../support/security/secured-node.js';

// limit-extremes.long.test.ts tries every limit.

let site: LimitSite;

removeDirectoriesAfterwards();
beforeAll(async () => {
  site = await LimitSite.start([await startSecuredNode(siteOptions)]);
});
afterAll(() => site.close());
afterAll(killAll);

test('at one byte per second, a table that does not fit the view waits for its quota, and stalls no thread', async () => {
  const token = await site.tokenOf({ readTopics: ['large'], limits: { consumerByteRate: 1 } });
  const messages = [{ openTable: { subscriptionId: 1, topic: 'large', credit: 1 << 20 } }];
  const hasRows = (client: Client) =>
    client.messages.some((message) => message.body === 'rows' && message.rows.rows.length + message.rows.compressed.length > 0);
  expect(await site.watch.during(site.run(token, { messages, isComplete: hasRows }))).toEqual([]);
  await site.expectUnharmed();
  expect(await site.total('incomplete_views')).toBe(1);
  expect(await site.total('quota_throttles_total', 'consumer_byte_rate')).toBeGreaterThan(0);
});
