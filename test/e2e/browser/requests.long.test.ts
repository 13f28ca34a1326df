import { connect, json } from '@millrace/client';
import type { Browser } from 'playwright-core';
import { afterAll, beforeAll, expect, onTestFinished, test } from 'vitest';
import { removeDirectoriesAfterwards } from '../../support/directory.js';
import { killAll } from '../../support/node-process.mjs';
import { password, startSecuredNode } from '../../support/security/secured-node.js';
import { launch } from './chromium.js';

let browser: Browser;

removeDirectoriesAfterwards();
beforeAll(async () => {
  browser = await launch();
});
afterAll(async () => {
  await browser?.close();
  await killAll();
});

test("two visitors call a service, one with a wrong clock, and neither can read or forge the other's replies", async () => {
  const node = await startSecuredNode();
  const backend = await connect(node.gateway, { auth: { username: 'admin', password } });
  onTestFinished(() => backend.close());
  const serdes = { valueDeserializer: json.deserialize<number>, valueSerializer: json.serialize };
  const server = backend.serve({ topic: 'double', group: 'g', ...serdes, onError: () => undefined }, ({ value }) => {
    if (value < 0) throw new RangeError('negative');
    return 2 * value;
  });
  await server.ready();
  const visit = async (subject: string, clockErrorMs: number) => {
    const keys = [subject];
    const limits = { writeTopics: [{ topic: 'double', keys }], readTopics: [{ topic: 'double.replies', keys }] };
    const { token } = await backend.admin.issueToken({ subject, ...limits });
    const page = await (await browser.newContext()).newPage();
    await page.goto(`${node.url}/healthz`);
    await page.evaluate(`(async () => {
      const now = Date.now;
      Date.now = () => now() + ${clockErrorMs};
      const { connect, json } = await import('/sdk.js');
      window.client = await connect('${node.gateway}', { auth: { token: '${token}' } });
      const serdes = { valueSerializer: json.serialize, valueDeserializer: json.deserialize };
      window.call = (value, key = '${subject}') =>
        client.request({ topic: 'double', key, value }, serdes).then((reply) => reply.value, (error) => error.remoteName ?? error.name);
    })()`);
    return page;
  };
  const [ann, eve] = await Promise.all([visit('ann', -86_400_000), visit('eve', 0)]);
  const replies = [
    ann.evaluate('Promise.all([1, 2, -1].map((n) => call(n)))'),
    eve.evaluate('Promise.all([10, 20].map((n) => call(n)))'),
  ];
  expect(await Promise.all(replies)).toEqual([
    [2, 4, 'RangeError'],
    [20, 40],
  ]);
  const attempts = `Promise.all([
    call(1, 'ann'),
    client.get('double.replies', 'ann').catch((error) => error.name),
    client.producer().send({ topic: 'double.replies', key: 'ann', value: '0' }).catch((error) => error.name),
  ])`;
  expect(await eve.evaluate(attempts)).toEqual(Array(3).fill('AuthorizationError'));
});
