import { afterAll, expect, onTestFinished, test } from 'vitest';
import { TestAuthority } from '../../support/certificates.js';
import { newDirectory, removeDirectoriesAfterwards } from '../../support/directory.js';
import { startFlightLimit } from '../../support/flight-limit.js';
import { killAll } from '../../support/node-process.mjs';
import { startSecuredNode } from '../../support/security/secured-node.js';
import { rest, tokenFor, userAuth } from '../../support/security/web-clients.js';
import { launch, trusting } from './chromium.js';

removeDirectoriesAfterwards();
afterAll(killAll);

/** The start of a ServerHello's key_share extension for X25519MLKEM768. */
const postQuantumShare = Buffer.from('0033046411ec', 'hex');

test('a page with its token has two ready tables after four round trips, with a post-quantum key exchange', async () => {
  const authority = new TestAuthority();
  const identity = authority.issue();
  const tls = authority.writeFiles(await newDirectory(), identity);
  const node = await startSecuredNode([...tls, '--gateway', '127.0.0.1:0,https://127.0.0.1:0']);
  for (const topic of ['prices', 'carts'])
    await rest(node.url, userAuth('admin'), `POST /api/v1/topics/${topic}/records`, { records: [{ key: 'a', value: topic }] });
  const { token } = await tokenFor(node.url, userAuth('admin'), { subject: 'ann', readTopics: ['prices', 'carts'] });
  const relay = await startFlightLimit(new URL(node.urls[1] ?? '').host);
  const browser = await launch([trusting(identity.cert)]);
  onTestFinished(() => browser.close());
  const page = await browser.newPage();
  await page.goto(`https://${relay.address}/healthz`);
  await page.evaluate("import('/sdk.js').then((sdk) => { globalThis.connect = sdk.connect; })");

  relay.roundTripsMax = 4;
  for (const given of [`'${token}'`, `() => '${token}'`, `async () => '${token}'`]) {
    relay.received.length = 0;
    const values = await page.evaluate(`(async () => {
      const client = await connect('https://${relay.address}', { auth: { token: ${given} } });
      const tables = [client.table('prices'), client.table('carts')];
      await Promise.all(tables.map((table) => table.ready()));
      const values = tables.map((table) => new TextDecoder().decode(table.get('a')));
      client.destroy();
      return values;
    })()`);
    expect(values).toEqual(['prices', 'carts']);
    expect(relay.received.some((flight) => flight.includes(postQuantumShare))).toBe(true);
  }
  const rejected = page.evaluate(`connect('https://${relay.address}', { auth: { token: 'a.b.c' } }).catch(({ name }) => name)`);
  expect(await rejected).toBe('AuthenticationError');
});
