// The topics, which the page and the services share. They hold all of the market's data. Amounts of money are whole cents.
import { defineTopic } from '@millrace/client';
import { z } from 'zod';

/** 1,000 invented symbols. */
export const allSymbols = ['BDGKLMPTVZ', 'AEIOU', 'BDLMNPRSTV', 'QX'].reduce(
  (starts, letters) => starts.flatMap((start) => [...letters].map((letter) => start + letter)),
  [''],
);
export const popularSymbols = ['BOLX', 'DATQ', 'GEMX', 'KAPQ', 'LUMX', 'MINQ', 'TORQ', 'ZENX'];

const deal = z.object({
  id: z.uuid(),
  side: z.enum(['buy', 'sell']),
  symbol: z.enum(allSymbols, 'There is no such symbol'),
  quantity: z.int().min(1).max(10_000),
  price: z.int().min(1).max(10_000_000),
});
// An order's price is its limit, until it is filled.
const newOrder = deal.extend({ placedAt: z.int(), lifetimeMs: z.int().min(1000).max(300_000) });
const status = z.enum(['open', 'filled', 'cancelled', 'expired', 'rejected']);
const order = newOrder.extend({ status, problem: z.string().optional() });
const account = z.object({
  cash: z.int().min(0),
  shares: z.record(z.string(), z.int().min(0)),
  orders: z.array(order),
  forgottenUntil: z.int(),
  unpublishedTrades: z.array(deal),
});
const request = z.discriminatedUnion('type', [
  z.object({ type: z.literal('place'), order: newOrder }),
  z.object({ type: z.literal('cancel'), id: z.uuid() }),
  z.object({ type: z.literal('review') }),
]);
const reply = z.object({ problem: z.string().optional() });

/** @typedef {z.infer<typeof deal>} Trade @typedef {z.infer<typeof newOrder>} NewOrder @typedef {z.infer<typeof order>} Order */
/** @typedef {z.infer<typeof account>} Account @typedef {z.infer<typeof request>} Request */

// Compaction and retention free whole segments, so small ones keep the disk space small.
const configs = { 'segment.bytes': String(16 << 20), 'retention.ms': '86400000' };
const expiring = (/** @type {number} */ ms) => ({ ...configs, 'key.ttl.ms': String(ms) });

export const topics = {
  // The key is a symbol, a trade's ID or a node's ID.
  prices: defineTopic('prices', { kind: 'state', schema: z.object({ price: z.int(), open: z.int(), time: z.int() }), configs }),
  trades: defineTopic('trades', { kind: 'state', schema: deal, configs: expiring(86_400_000) }),
  nodes: defineTopic('nodes', { kind: 'state', schema: z.string(), configs }),
  // The key is a visitor's name.
  accounts: defineTopic('accounts', { kind: 'state', schema: account, configs }),
  online: defineTopic('online', { kind: 'state', schema: z.literal(true), configs: expiring(15_000) }),
  reviews: defineTopic('reviews', { schema: z.object({ id: z.uuid(), index: z.int(), text: z.string() }), configs }),
  requests: defineTopic('requests', { schema: request, reply, configs }),
  replies: defineTopic('requests.replies', { schema: reply, configs }),
  expiries: defineTopic('expiries', { kind: 'jobs', schema: newOrder, configs }),
};
