// What the exchange and the page both know: the symbols, and the topics.
import { defineTopic } from '@millrace/client';

/** @typedef {{ price: number, open: number, time: number }} Price The value in `prices`, whose key is a symbol. */
/** @typedef {{ symbol: string, side: 'buy' | 'sell' }} OrderRequest The value in `order-requests`, whose key is VISITOR/ID. */
/** @typedef {OrderRequest & { price: number, time: number }} Order The value in `orders`, under the key of its request. */

/** @template Value @typedef {import('@millrace/client').DeclaredTopic<Value>} Declared */

// Small segments let compaction keep the disk space bounded. It spares the last ten minutes, which include the chart's five.
const state = /** @type {const} */ ({ kind: 'state', configs: { 'segment.bytes': String(16 << 20) } });

export const topics = {
  prices: /** @type {Declared<Price>} */ (defineTopic('prices', state)),
  orders: /** @type {Declared<Order>} */ (defineTopic('orders', state)),
  nodes: /** @type {Declared<string>} */ (defineTopic('nodes', state)),
  requests: /** @type {Declared<OrderRequest>} */ (defineTopic('order-requests')),
};

/** 1,000 invented symbols. */
export const allSymbols = ['BDGKLMPTVZ', 'AEIOU', 'BDLMNPRSTV', 'QX'].reduce(
  (starts, letters) => starts.flatMap((start) => [...letters].map((letter) => start + letter)),
  [''],
);
