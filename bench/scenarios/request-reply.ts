// The round trip of a request and its reply, against NATS core. Each has 100 B, and every reply is checked. The caller and the
// server have a connection each, and both run on this program's main thread. The next request is sent when a reply arrives.
// ```
// node dist/bench/scenarios/request-reply.js --directory DIR --case "1 in flight" --cache DIR [--quick]
// ```
import { join } from 'node:path';
import * as sdk from '@millrace/client';
import { connect as connectToNats } from '@nats-io/transport-node';
import { meter } from '../harness/meters/processes.js';
import { type ResourceUsage, usageNumbers } from '../harness/meters/usage.js';
import { createTopic, guarantees, startMillrace } from '../harness/node.js';
import { parseScenarioContext, printMeasurement, runCountOf } from '../harness/scenario.js';
import { interleave, median, percentile, perRun, ratiosPerRun } from '../harness/statistics.js';
import { natsVersion, startNats } from '../peers/nats.js';
import { isAvailable, missingPeersOf, type Peer } from '../peers/outcome.js';

const context = parseScenarioContext();
const topic = 'echo';
const inFlightCount = Number.parseInt(context.case, 10);
const runMs = context.isQuick ? 1000 : 3000;

interface Run extends ResourceUsage {
  readonly timesMs: readonly number[];
}

interface Variant {
  readonly name: string;
  readonly pid: number;
  readonly runs: Run[];
  /** Resolves with the reply's value, which is the request's. */
  request(value: Uint8Array): Promise<Uint8Array | null>;
  end(): Promise<unknown>;
}

async function startOurs(): Promise<Variant> {
  const node = await startMillrace(join(context.directory, 'ours'));
  for (const name of [topic, `${topic}.replies`]) await createTopic(node, name, 'buffered');
  const [caller, server] = [await sdk.connect(node.address), await sdk.connect(node.address)];
  await server.serve({ topic, group: topic }, ({ value }) => value).ready();
  const request = async (value: Uint8Array) => (await caller.request({ topic, value })).value;
  const end = () => Promise.all([caller.close(), server.close()]).then(() => node.end());
  return { name: 'ours', pid: node.pid, runs: [], request, end };
}

async function startPeer(): Promise<Peer<Variant>> {
  const nats = await startNats(context.cache, join(context.directory, 'nats'));
  if (!isAvailable(nats)) return nats;
  const open = () => connectToNats({ servers: `127.0.0.1:${nats.value.port}`, noAsyncTraces: true });
  const [caller, server] = [await open(), await open()];
  server.subscribe(topic, { queue: topic, callback: (_, message) => void message.respond(message.data) });
  await server.flush();
  const request = async (value: Uint8Array) => (await caller.request(topic, value, { timeout: 30_000 })).data;
  const end = () => Promise.all([caller.close(), server.close()]).then(() => nats.value.end());
  return { value: { name: 'nats', pid: nats.value.pid, runs: [], request, end } };
}

async function measure({ pid, request }: Variant): Promise<Run> {
  const [server, client] = [meter(pid), meter(process.pid)];
  const timesMs: number[] = [];
  const endMs = performance.now() + runMs;
  let sequence = 0;
  const callUntilEnd = async () => {
    const value = Buffer.alloc(100);
    for (let startMs = performance.now(); startMs < endMs; startMs = performance.now()) {
      value.writeUInt32BE(sequence++);
      const reply = await request(value);
      timesMs.push(performance.now() - startMs);
      if (reply === null || !value.equals(reply)) throw new Error('a reply does not match its request');
    }
  };
  await Promise.all(Array.from({ length: inFlightCount }, callUntilEnd));
  return { server: server(), client: client(), timesMs };
}

const p50 = ({ timesMs }: Run) => median(timesMs);
const p99 = ({ timesMs }: Run) => percentile(timesMs, 0.99);

const [ours, peer] = [await startOurs(), await startPeer()];
const variants = isAvailable(peer) ? [ours, peer.value] : [ours];
// The first run only warms the compilers up.
for (const variant of variants) await measure(variant);
await interleave(variants, runCountOf(context), async (variant) => void variant.runs.push(await measure(variant)));
const numbers = variants.map(({ name, runs }) => ({
  [`${name}_p50_ms`]: perRun(runs, p50),
  [`${name}_p99_ms`]: perRun(runs, p99),
  ...usageNumbers(name, runs, 'million', ({ timesMs }) => timesMs.length / 1e6),
}));
const ratios = isAvailable(peer) && {
  p50_ratio: ratiosPerRun(ours.runs, peer.value.runs, p50),
  p99_ratio: ratiosPerRun(ours.runs, peer.value.runs, p99),
};
const labels = {
  ack: guarantees.buffered,
  peer: `NATS core ${natsVersion} over its own protocol: memory`,
  runs: ours.runs.length,
};
printMeasurement('request-reply', context.case, Object.assign(labels, missingPeersOf([peer]), ratios, ...numbers));
for (const variant of variants) await variant.end();
