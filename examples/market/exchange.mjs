// The exchange places, fills and expires orders. It keeps nothing outside the topics, so it may be killed at any moment, and
// several copies may run at once. Every step is safe to repeat.
import { setTimeout as sleep } from 'node:timers/promises';
import { ConflictError, connect } from '@millrace/client';
import { available, close, expire, newAccount, place } from './account.mjs';
import { topics } from './model.mjs';

/** @import { Account, NewOrder, Order } from './model.mjs' */

const { GATEWAY: gateways = '', MILLRACE_USER: username = '', MILLRACE_PASSWORD: password = '' } = process.env;
const client = await connect(gateways, { auth: { username, password } });
const producer = client.producer();
const prices = client.table(topics.prices, { intervalMs: 250 });
const accounts = client.table(topics.accounts);

/** @param {string} visitor @param {NewOrder} order @param {number} receivedAt */
async function placeOrder(visitor, order, receivedAt) {
  if (Math.abs(order.placedAt - receivedAt) > 120_000) return { problem: 'The order’s time is wrong.' };
  // The expiry comes first, so that no crash leaves an order without one.
  const job = { id: `${visitor}/${order.id}`, at: order.placedAt + order.lifetimeMs };
  await client.schedule({ topic: topics.expiries, key: visitor, value: order }, job);
  const account = await client.update(topics.accounts, visitor, (old) => place(order, old));
  const stored = account?.value.orders.find(({ id }) => id === order.id);
  return { problem: stored ? stored.problem : 'The order came too late, or was placed before.' };
}

/** @param {string} visitor @param {string} id @param {Order['status']} status @param {number} [price] */
async function closeOrder(visitor, id, status, price) {
  const account = await client.update(topics.accounts, visitor, (old) => close(id, status, old, price));
  if (account?.value.orders.find((order) => order.id === id)?.status !== status) return { problem: 'The order is not open.' };
  // If a crash skips this, the job finds its order closed.
  await client.cancel(topics.expiries, `${visitor}/${id}`);
  return {};
}

/** Fills the orders whose limit the price has reached, and publishes the trades. @param {[string, Account]} row */
async function trade([visitor, { orders, unpublishedTrades }]) {
  for (const { id, status, side, symbol, price: limit, placedAt, lifetimeMs } of orders) {
    const price = prices.status === 'live' ? prices.get(symbol)?.price : undefined;
    if (status !== 'open' || price === undefined || client.clusterTimeMs >= placedAt + lifetimeMs) continue;
    if (side === 'buy' ? price <= limit : price >= limit) await closeOrder(visitor, id, 'filled', price);
  }
  // A trade stays in its account until it is published. `ifOffset: null` rejects a second copy.
  for (const value of unpublishedTrades) {
    await producer.send({ topic: topics.trades, key: value.id, value, ifOffset: null }).catch(ignoreConflict);
    await client.update(topics.accounts, visitor, (old = newAccount()) => ({
      ...old,
      unpublishedTrades: old.unpublishedTrades.filter(({ id }) => id !== value.id),
    }));
  }
}

/** Streams a reply in pieces, as a language model would. Each piece is one record. @param {string} visitor */
async function review(visitor) {
  const account = (await client.get(topics.accounts, visitor))?.value ?? newAccount();
  const held = Object.entries(account.shares).filter(([, count]) => count > 0);
  const worth = held.reduce((sum, [symbol, count]) => sum + count * (prices.get(symbol)?.price ?? 0), 0);
  const words = `Your shares make up ${Math.round((100 * worth) / (worth + account.cash))}% of your account, and open orders
    reserve $${((account.cash - available(account).cash) / 100).toFixed(2)}. You hold ${held.length} of 1,000 symbols. Their
    prices move at random, so no strategy will help you. Reload the page while I write, and you miss nothing.`.split(/\s+/);
  const id = crypto.randomUUID();
  for (let index = 0; 3 * index < words.length; index++) {
    const text = `${words.slice(3 * index, 3 * index + 3).join(' ')} `;
    await Promise.all([producer.send({ topic: topics.reviews, key: visitor, value: { id, index, text } }), sleep(300)]);
  }
}

function ignoreConflict(/** @type {unknown} */ error) {
  if (!(error instanceof ConflictError)) throw error;
}

// The schema has checked the value, and the visitor's token has checked the key.
const server = client.serve({ topic: topics.requests, group: 'exchange' }, async ({ key, value, timestamp }) => {
  const visitor = String(key);
  if (value.type === 'place') return placeOrder(visitor, value.order, timestamp);
  if (value.type === 'cancel') return closeOrder(visitor, value.id, 'cancelled');
  await review(visitor);
  return {};
});

// A group repeats a job until it is done, while a queue would give up after five crashes.
const expiries = client.consumer({ group: 'expiries', topics: [topics.expiries], from: 'beginning', sessionTimeoutMs: 4000 });
void expiries.run({
  eachMessage: ({ key, value }) => client.update(topics.accounts, String(key), (old) => expire(value, old)),
});

await server.ready();
console.log('the exchange is open');
for (;;) await Promise.all([sleep(250), ...[...accounts].map((row) => trade(row).catch(console.error))]);
