// Memory per idle subscriber, from one to 10,000, compared with bare uWebSockets.js, NATS core and Centrifugo.
// ```
// node dist/bench/scenarios/idle-subscribers.js --directory DIR --case 10000 --native PROGRAM [--quick]
// ```
import { join } from 'node:path';
import { cpuSecondsOf, meter, residentKibOf } from '../harness/meters/processes.js';
import { type ResourceUsage, usageNumbers } from '../harness/meters/usage.js';
import { createTopic, type MillraceNode, startMillrace } from '../harness/node.js';
import { parseScenarioContext, printMeasurement, runCountOf, type ScenarioContext, sleep } from '../harness/scenario.js';
import { interleave, perRun } from '../harness/statistics.js';
import { LoadGenerator } from '../load/generator.js';
import { type LoadSpec, millraceWire, uwsWire } from '../load/wires.js';
import { isAvailable, missingPeersOf, type Peer } from '../peers/outcome.js';
import { type PubSubPeer, pubSubPeers, pubSubPeersDescription } from '../peers/pub-sub.js';
import { startUws } from '../peers/uws.js';

const topic = 'idle';
const recordSize = 100;
/** Time for the temporary memory of connection setup to be freed, including young-generation garbage. */
const settleMs = 2500;

interface MemoryPerSubscriber extends ResourceUsage {
  /** KiB per subscriber, from the first to the last. */
  readonly whole: number;
  /** KiB per subscriber over the second half, by which time the heap has made its fixed reservations. */
  readonly half: number;
}

/**
 * Measures KiB per subscriber, after a first subscriber has paid for the shared state. The server cannot be reused, because
 * it does not return memory.
 */
async function kibPerSubscriber(
  { native }: ScenarioContext,
  pid: number,
  count: number,
  wireOf: (subscribers: number) => LoadSpec,
): Promise<MemoryPerSubscriber> {
  const loads: LoadGenerator[] = [];
  const spent = meter(pid);
  const residentWith = async (more: number) => {
    loads.push(await LoadGenerator.start(native, wireOf(more).args));
    await sleep(settleMs);
    return residentKibOf(pid);
  };
  const half = Math.floor(count / 2);
  const [one, middle, all] = [await residentWith(1), await residentWith(half - 1), await residentWith(count - half)];
  const server = spent();
  const cpuSeconds = loads.reduce((sum, load) => sum + cpuSecondsOf(load.pid), 0);
  for (const load of loads) await load.end();
  const client = { cpuSeconds, wallSeconds: server.wallSeconds };
  return { whole: (all - one) / (count - 1), half: (all - middle) / (count - half), server, client };
}

type Variant = Omit<PubSubPeer, 'name'> & { readonly name: 'ours' | 'bare' | PubSubPeer['name'] };

async function startNode(_: string, directory: string): Promise<Peer<MillraceNode>> {
  const node = await startMillrace(directory, '--connections-max', '20000', '--idle-seconds-max', '3600');
  await createTopic(node, topic, 'buffered');
  return { value: node };
}

const variants: readonly Variant[] = [
  { name: 'ours', start: startNode, wire: millraceWire },
  { name: 'bare', start: async (_, directory) => ({ value: await startUws('publish', directory) }), wire: uwsWire },
  ...pubSubPeers,
];

async function measure(
  context: ScenarioContext,
  count: number,
  { name, start, wire }: Variant,
  runIndex: number,
): Promise<Peer<MemoryPerSubscriber>> {
  const server = await start(context.cache, join(context.directory, `${name}-${runIndex}`));
  if (!isAvailable(server)) return server;
  const { port, pid, end } = server.value;
  const options = { directory: join(context.directory, `${name}-wire`), port, topic, recordSize, publishes: false };
  const value = await kibPerSubscriber(context, pid, count, (subscribers) => wire({ ...options, subscribers }));
  await end();
  return { value };
}

const context = parseScenarioContext();
const count = Number(context.case);
if (!(count > 1)) throw new Error(`unknown case "${context.case}": expected a number of subscribers`);
const results = variants.map((variant) => ({ variant, runs: [] as Peer<MemoryPerSubscriber>[] }));
await interleave(results, runCountOf(context), async ({ variant, runs }) => {
  runs.push(await measure(context, count, variant, runs.length));
});
const numbers = results.map(({ variant: { name }, runs }) => {
  const each = runs.filter(isAvailable).map(({ value }) => value);
  return {
    [`${name}_kib`]: perRun(each, ({ whole }) => whole),
    [`${name}_max_kib`]: Math.max(...each.map(({ whole }) => whole)),
    [`${name}_second_half_kib`]: perRun(each, ({ half }) => half),
    ...usageNumbers(name, each, 'million', () => count / 1e6),
  };
});
printMeasurement('idle-subscribers', context.case, {
  peer: `uWebSockets.js, ${pubSubPeersDescription}`,
  runs: runCountOf(context),
  ...Object.assign({}, ...numbers),
  ...missingPeersOf(results.flatMap(({ runs }) => runs.slice(0, 1))),
});
