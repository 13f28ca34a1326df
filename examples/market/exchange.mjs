// Simulates an exchange: it publishes 2,000 prices a second, and fills every order at the current price.
import { setInterval as every } from 'node:timers/promises';
import { connect, json, MillraceError } from '@millrace/client';
import { allSymbols, topics } from './model.mjs';

const { GATEWAY: gateways = '', MILLRACE_USER: username = '', MILLRACE_PASSWORD: password = '' } = process.env;
const client = await connect(gateways, { auth: { username, password } });
const producer = client.producer();
for (const topic of Object.values(topics)) await client.admin.ensureTopic(topic);

const quotes = new Map(
  allSymbols.map((symbol) => {
    const open = Math.round(2000 + Math.random() * 40_000) / 100;
    return [symbol, { open, price: open }];
  }),
);

async function publishPrices() {
  for await (const _ of every(250)) {
    for (const [symbol, quote] of quotes) {
      if (Math.random() < 0.5) continue;
      quote.price = Math.round(quote.price * (1 + (Math.random() - 0.5) / 200) * 100) / 100;
      await producer.write({ topic: topics.prices, key: symbol, value: { ...quote, time: Date.now() } });
    }
    await producer.flush();
  }
}

async function fillOrders() {
  for await (const { key, value } of client.consumer({ topics: [topics.requests.name], from: 'beginning' })) {
    // The token guarantees that the key starts with the visitor's name. The value could be anything, so it is read as bytes.
    try {
      const { symbol, side } = /** @type {import('./model.mjs').OrderRequest} */ (json.deserialize(value));
      const price = quotes.get(symbol)?.price;
      if (price === undefined || !['buy', 'sell'].includes(side)) throw new Error('unknown symbol or side');
      await producer.send({ topic: topics.orders, key, value: { symbol, side, price, time: Date.now() } });
    } catch (error) {
      console.error(`an order was not filled: ${error}`);
    }
  }
}

/** Publishes the state of each node, so that the page can show a kill. */
async function publishNodes() {
  for await (const _ of every(1000)) {
    try {
      for (const { nodeId, state } of (await client.admin.describeCluster()).nodes)
        await producer.write({ topic: topics.nodes, key: String(nodeId), value: state });
    } catch (error) {
      // The request fails if its node has just been killed.
      if (!(error instanceof MillraceError && error.retriable)) throw error;
    }
  }
}

console.log('the exchange is open');
await Promise.all([publishPrices(), fillOrders(), publishNodes()]);
