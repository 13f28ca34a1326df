import { spawn } from 'node:child_process';
import { randomUUID } from 'node:crypto';
import { once } from 'node:events';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { type Client, connect } from '@millrace/client';
import { startBroker } from '@millrace/client/testing';
import { expect, onTestFinished, test, vi } from 'vitest';
import { type NewOrder, type Request, topics } from '../../../examples/market/model.mjs';
import { freePort } from '../../support/cli/command-wrapper.js';
import { auditMarket } from '../../support/market.js';
import { examples } from './example-folder.js';

// Runs the market's backend and exchange against one secured node. Its page is tested in test/e2e/browser.

vi.setConfig({ testTimeout: 600_000 });

const patiently = { timeout: 90_000, interval: 250 };

async function startMarket() {
  const broker = await startBroker({ secure: true });
  onTestFinished(broker.stop);
  const { username, password } = broker.adminAuth ?? {};
  const env = { GATEWAY: broker.gateway, MILLRACE_USER: username, MILLRACE_PASSWORD: password };

  /** Runs a script of the market example, and waits for its first line of output. Returns a function that kills it. */
  async function start(file: string, ...args: string[]) {
    const child = spawn(process.execPath, [join(examples, 'market', file), ...args], {
      env,
      stdio: ['ignore', 'pipe', 'inherit'],
    });
    const exited = once(child, 'exit');
    const kill = async () => void (child.kill('SIGKILL') && (await exited));
    onTestFinished(kill);
    await once(child.stdout, 'data');
    return kill;
  }
  async function open(auth: NonNullable<Parameters<typeof connect>[1]>['auth']) {
    const client = await connect(broker.gateway, { auth });
    onTestFinished(() => client.destroy());
    return client;
  }

  const origin = `http://127.0.0.1:${await freePort()}`;
  await start('backend.mjs', origin);
  const admin = await open(broker.adminAuth);
  const producer = admin.producer();
  const setPrice = (price: number) => producer.send({ topic: topics.prices, key: 'BOLX', value: { price, open: 1, time: 0 } });
  await setPrice(10_000);
  return {
    admin,
    producer,
    setPrice,
    startExchange: () => start('exchange.mjs'),
    logIn: (visitor: string) => open({ token: async () => (await fetch(`${origin}/token?visitor=${visitor}`)).text() }),
    accountOf: async (visitor: string) => (await admin.get(topics.accounts, visitor))?.value,
  };
}

/** By default the order stays open, because its limit is below the price. */
const newOrder = (changes: Partial<NewOrder> = {}): NewOrder => ({
  ...{ id: randomUUID(), side: 'buy', symbol: 'BOLX', quantity: 1, price: 100, placedAt: Date.now(), lifetimeMs: 300_000 },
  ...changes,
});

/** The long timeout lets the exchange run the request again whenever it is redelivered. */
const ask = async (client: Client, key: string, value: Request) =>
  (await client.request({ topic: topics.requests, key, value }, { timeoutMs: 280_000, waitForServer: true })).value.problem;
const place = (client: Client, key: string, order: NewOrder) => ask(client, key, { type: 'place', order });

test('money is conserved and each order closes once, while two exchanges are killed and all requests are redelivered', async () => {
  const { admin, setPrice, startExchange, logIn, accountOf } = await startMarket();
  const visitors = ['ann', 'ben'];
  const kills = [await startExchange(), await startExchange()];
  const problems = new Map<string, string | undefined>();
  let isRunning = true;

  async function tab(visitor: string) {
    const client = await logIn(visitor);
    for (let step = 0; isRunning; step++) {
      const price = [9000, 10_000, 11_000][step % 3] ?? 0;
      const isCancelled = step % 7 < 2;
      const lifetimeMs = isCancelled ? 300_000 : 1000 + (step % 4) * 1000;
      const order = newOrder({ side: step % 2 ? 'sell' : 'buy', quantity: 10 + (step % 5) * 10, price, lifetimeMs });
      problems.set(order.id, await place(client, visitor, order));
      if (isCancelled) await ask(client, visitor, { type: 'cancel', id: order.id });
      await sleep(200);
    }
  }
  const tabs = Promise.all([...visitors, ...visitors].map(tab));
  for (let round = 0; round < 12; round++) {
    await setPrice(9900 + (round % 3) * 100);
    await sleep(700 + round * 37);
    await kills.shift()?.();
    kills.push(await startExchange());
  }
  isRunning = false;
  await tabs;
  for (const visitor of visitors) {
    await expect
      .poll(async () => (await accountOf(visitor))?.orders.filter(({ status }) => status === 'open'), patiently)
      .toEqual([]);
    await expect.poll(async () => (await accountOf(visitor))?.unpublishedTrades, patiently).toEqual([]);
  }

  const before = await auditMarket(admin);
  const statuses = new Set([...before.orders.values()].map(({ status }) => status));
  expect(statuses).toEqual(new Set(['filled', 'cancelled', 'expired', 'rejected']));
  for (const [id, problem] of problems)
    if (!problem?.includes('too late')) expect(before.orders.get(id)).toMatchObject(problem ? { problem } : { id });
  for (const { orders, forgottenUntil } of before.accounts.values()) {
    expect(orders.length).toBeLessThanOrEqual(30);
    expect(forgottenUntil).toBeGreaterThan(0);
  }

  for (const kill of kills) await kill();
  const groups = ['exchange', 'expiries'];
  // The topics are named, because an exchange may have been killed before its first commit.
  for (const [group, topic] of Object.entries({ exchange: topics.requests.name, expiries: topics.expiries.name }))
    await vi.waitFor(() => admin.admin.resetGroupOffsets(group, { to: 'earliest', topics: [{ topic }] }), patiently);
  await startExchange();
  for (const group of groups)
    await expect.poll(async () => (await admin.admin.describeGroup(group)).partitions, patiently).toMatchObject([{ lag: 0 }]);
  expect(await auditMarket(admin)).toEqual(before);
});

test('the exchange finishes what a crash between two steps has left', async () => {
  const { admin, producer, startExchange, logIn, accountOf } = await startMarket();
  const ann = await logIn('ann');
  // One trade was published just before the crash, and one was not.
  const [first, second] = [randomUUID(), randomUUID()];
  const deal = { side: 'buy', symbol: 'BOLX', quantity: 1, price: 100 } as const;
  await producer.send({ topic: topics.trades, key: first, value: { ...deal, id: first } });
  const unpublishedTrades = [first, second].map((id) => ({ ...deal, id }));
  const account = { cash: 1000, shares: {}, orders: [], forgottenUntil: 0, unpublishedTrades };
  await producer.send({ topic: topics.accounts, key: 'ann', value: account });
  // The expiries of these orders were scheduled, but the orders were not stored.
  const [affordable, tooLarge] = [newOrder(), newOrder({ quantity: 11 })];
  for (const value of [affordable, tooLarge]) await producer.send({ topic: topics.expiries, key: 'ann', value });

  await startExchange();
  const expected = { cash: 1000, unpublishedTrades: [], orders: [{ status: 'rejected' }, { status: 'expired' }] };
  await expect.poll(() => accountOf('ann'), patiently).toMatchObject(expected);
  expect((await admin.history(topics.trades)).records.map(({ key }) => key)).toEqual([first, second]);
  expect(await place(ann, 'ann', affordable)).toBeUndefined();
  expect(await place(ann, 'ann', tooLarge)).toBe('You do not have enough cash.');
  expect(await accountOf('ann')).toMatchObject(expected);
});

test('a visitor cannot see or act for another, and gets a clear error for an invalid request', async () => {
  const { admin, startExchange, logIn, accountOf } = await startMarket();
  await startExchange();
  const [ann, ben] = [await logIn('ann'), await logIn('ben')];
  const order = newOrder();
  await place(ann, 'ann', order);

  const denied = { name: 'AuthorizationError' };
  for (const topic of ['accounts', 'reviews', 'requests', 'requests.replies', 'expiries'])
    await expect(ben.history(topic, { filter: { keys: ['ann'] } }), topic).rejects.toMatchObject(denied);
  for (const { name: topic } of Object.values(topics))
    for (const key of ['online', 'requests'].includes(topic) ? ['ann', 'benny', null] : ['ben'])
      await expect(ben.producer().send({ topic, key, value: 'true' }), `${topic} ${key}`).rejects.toMatchObject(denied);
  expect(await ask(ben, 'ben', { type: 'cancel', id: order.id })).toBe('The order is not open.');
  expect((await accountOf('ann'))?.orders).toMatchObject([{ status: 'open' }]);

  // A visitor can skip the page's schema, but not the exchange's.
  const send = (changes: object) =>
    ben.request({
      topic: 'requests',
      key: 'ben',
      value: JSON.stringify({ type: 'place', order: { ...newOrder(), ...changes } }),
    });
  await expect(send({ quantity: -5 })).rejects.toThrow('order.quantity: Too small');
  await expect(send({ price: 0.5 })).rejects.toThrow('order.price: Invalid input');
  await expect(send({ symbol: '__proto__' })).rejects.toThrow('There is no such symbol');
  expect(await place(ben, 'ben', newOrder({ placedAt: 0 }))).toBe('The order’s time is wrong.');
  expect(await accountOf('ben')).toBeUndefined();

  const problems = await Promise.all(Array.from({ length: 11 }, () => place(ben, 'ben', newOrder())));
  expect(problems.filter(Boolean)).toEqual(['You have ten open orders.']);

  // Each piece is written once, so a review takes about as many bytes as its text.
  await ask(ann, 'ann', { type: 'review' });
  const texts = (await admin.history(topics.reviews)).records.map(({ value }) => value?.text);
  expect(texts.length).toBeGreaterThan(10);
  expect(texts.join('').match(/Your shares|you miss nothing/g)).toEqual(['Your shares', 'you miss nothing']);
});
