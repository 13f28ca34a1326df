// The world around the exchange: a robot that trades, and the state of the nodes.
import { setTimeout as sleep } from 'node:timers/promises';
import { connect } from '@millrace/client';
import { popularSymbols, topics } from './model.mjs';

const { GATEWAY: gateways = '', MILLRACE_USER: username = '', MILLRACE_PASSWORD: password = '' } = process.env;
const client = await connect(gateways, { auth: { username, password } });
const producer = client.producer();
const below = (/** @type {number} */ limit) => Math.floor(Math.random() * limit);

async function placeOrder() {
  const [side, price] = below(2) === 0 ? /** @type {const} */ (['buy', 30_000]) : /** @type {const} */ (['sell', 1]);
  const deal = { side, price, symbol: popularSymbols[below(popularSymbols.length)] ?? '', quantity: 1 + below(6) };
  const order = { ...deal, id: crypto.randomUUID(), placedAt: Date.now(), lifetimeMs: 10_000 };
  await client.request({ topic: topics.requests, key: 'robot-1', value: { type: 'place', order } }, { waitForServer: true });
}

async function publishNodes() {
  for (const { nodeId, state } of (await client.admin.describeCluster()).nodes)
    await producer.send({ topic: topics.nodes, key: String(nodeId), value: state });
}

/** @param {() => Promise<void>} step @param {number} pauseMs */
async function repeat(step, pauseMs) {
  for (;;) await Promise.all([step().catch((error) => console.error(`${step.name}: ${error}`)), sleep(pauseMs)]);
}

console.log('the robot is trading');
await Promise.all([repeat(placeOrder, 1000), repeat(publishNodes, 1000)]);
