import type { Client, DeclaredTopic } from '@millrace/client';
import { read } from '@millrace/client/low-level';
import { expect } from 'vitest';
import { type Account, type Order, type Trade, topics } from '../../examples/market/model.mjs';

const sum = (numbers: readonly number[]) => numbers.reduce((total, each) => total + each, 0);
const bought = ({ side, quantity }: Trade) => (side === 'buy' ? quantity : -quantity);

async function readAll<Value>(client: Client, topic: DeclaredTopic<Value>): Promise<[key: string, value: Value][]> {
  const rows: [string, Value][] = [];
  for await (const { key, value } of read(client, { topic, partition: 0, from: 'beginning' })) rows.push([String(key), value]);
  return rows;
}

/**
 * Checks every version of every account of the market example against the published trades, while the market may be running.
 * It uses none of the example's own rules. Returns the trades' IDs, and the latest version of each account and order.
 */
export async function auditMarket(client: Client) {
  const earlierTape = await readAll(client, topics.trades);
  const versions = await readAll(client, topics.accounts);
  const tape = await readAll(client, topics.trades);
  const published = new Map(tape);
  expect(published.size, 'each trade is published once').toBe(tape.length);

  const accounts = new Map<string, Account>();
  const orders = new Map<string, Order>();
  const tradesOf = new Map<string, Map<string, Trade>>();
  for (const [visitor, account] of versions) {
    const previousIds = accounts.get(visitor)?.orders.map(({ id }) => id) ?? [];
    accounts.set(visitor, account);
    expect(new Set(account.orders.map(({ id }) => id)).size, 'an order is placed once').toBe(account.orders.length);
    for (const order of account.orders) {
      const known = orders.get(order.id);
      orders.set(order.id, order);
      if (known === undefined) continue;
      if (!previousIds.includes(order.id)) expect.fail(`the forgotten order ${order.id} was placed again`);
      if (known.status !== 'open' && known.status !== order.status) expect.fail(`the order ${order.id} was closed twice`);
      if (bought(order) * (known.price - order.price) < 0) expect.fail(`the order ${order.id} was filled beyond its limit`);
    }

    const trades = tradesOf.get(visitor) ?? new Map<string, Trade>();
    tradesOf.set(visitor, trades);
    for (const trade of account.unpublishedTrades) trades.set(trade.id, trade);
    const made = [...trades.values()];
    expect(account.cash + sum(made.map((trade) => bought(trade) * trade.price)), 'money is conserved').toBe(1_000_000);
    const open = account.orders.filter(({ status }) => status === 'open');
    const reserved = sum(open.map(({ side, quantity, price }) => (side === 'buy' ? quantity * price : 0)));
    expect(reserved, 'the balance is not overspent').toBeLessThanOrEqual(account.cash);
    for (const symbol of new Set([...made, ...open].map((each) => each.symbol))) {
      const count = sum(made.filter((trade) => trade.symbol === symbol).map(bought));
      expect(account.shares[symbol] ?? 0, 'shares are conserved').toBe(count);
      const offered = open.filter((order) => order.symbol === symbol && order.side === 'sell');
      expect(count + sum(offered.map(bought)), 'shares are not sold twice').toBeGreaterThanOrEqual(0);
    }
  }

  const trades = new Map([...tradesOf.values()].flatMap((each) => [...each]));
  expect(trades.size, 'each filled order is one trade').toBe(
    [...orders.values()].filter(({ status }) => status === 'filled').length,
  );
  for (const [id, trade] of earlierTape) expect(trades.get(id), 'a published trade was made').toEqual(trade);
  const waiting = [...accounts.values()].flatMap(({ unpublishedTrades }) => unpublishedTrades.map(({ id }) => id));
  expect(
    [...trades.keys()].filter((id) => !published.has(id) && !waiting.includes(id)),
    'no trade is lost',
  ).toEqual([]);
  return { tape: [...published.keys()], accounts, orders };
}
