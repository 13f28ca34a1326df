// How subscribers that have stopped reading affect healthy ones. Runs with and without stalled subscribers alternate.
// ```
// node dist/bench/scenarios/stalled-subscribers.js --directory DIR --case 10000 --native PROGRAM [--quick]
// ```
import { join } from 'node:path';
import * as sdk from '@millrace/client';
import { residentKibOf } from '../harness/meters/processes.js';
import { createTopic, guarantees, type MillraceNode, metricOf, startMillrace } from '../harness/node.js';
import { parseScenarioContext, printMeasurement, runCountOf, type ScenarioContext, sleep } from '../harness/scenario.js';
import { perRun, ratiosPerRun } from '../harness/statistics.js';
import { LoadGenerator, type LoadRun, latenciesOf, type MeteredRun, meterRun, pacedNumbers } from '../load/generator.js';
import { millraceWire } from '../load/wires.js';

const topic = 'stalled';
const recordSize = 100;
const healthyCount = 100;
const rate = 50;
const warmUpSeconds = 1;
/**
 * Time for TCP zero-window probes to back off. Connections that stalled together are probed together, which occupies both
 * cores for about 20 ms: first after 0.2 s, then at doubling intervals. This happens with any server, and costs twice as
 * much with both ends on one machine.
 */
const settlingSeconds = 20;
/**
 * The record that fills the sockets of the stalled subscribers. The kernel grows socket buffers, so a full socket may
 * accept more later. Filling continues until nearly all connections are reported as stalled and accept almost nothing, for
 * at most `roundsMax` rounds.
 */
const filler = new Uint8Array(4 << 10);
const roundsMax = 60;
const fillersAtOnce = 6;
const stalledShareMin = 0.98;
const acceptedShareMax = 0.02;

interface Stalled {
  readonly count: number;
  readonly unsentBytes: number;
  readonly residentMib: number;
}

/** Fills the sockets of the stalled subscribers, and returns how many the node reports as stalled. */
async function stall(node: MillraceNode, count: number): Promise<Stalled> {
  const client = await sdk.connect(node.address);
  const producer = client.producer({ lingerMs: 0 });
  let stalled = 0;
  let isAccepting = true;
  for (let round = 0; round < roundsMax && (isAccepting || stalled < count * stalledShareMin); round++) {
    const before = await metricOf(node, 'millrace_gateway_catch_up_bytes_total');
    for (let index = 0; index < fillersAtOnce; index++) await producer.send({ topic, value: filler });
    await sleep(500);
    const accepted = (await metricOf(node, 'millrace_gateway_catch_up_bytes_total')) - before;
    isAccepting = accepted > count * fillersAtOnce * filler.length * acceptedShareMax;
    stalled = await metricOf(node, 'millrace_gateway_websocket_stalled_connections');
  }
  await client.close();
  const unsentBytes = await metricOf(node, 'millrace_gateway_unsent_bytes');
  return { count: stalled, unsentBytes, residentMib: residentKibOf(node.pid) / 1024 };
}

async function measure(context: ScenarioContext, count: number): Promise<void> {
  const { directory, native, isQuick } = context;
  const seconds = isQuick ? 1 : 3;
  const limits = ['--connections-max', '20000', '--idle-seconds-max', '3600', '--requests-max', '65536'];
  const node = await startMillrace(join(directory, 'data'), ...limits);
  await createTopic(node, topic, 'buffered');
  const wire = (subscribers: number, publishes: boolean) =>
    millraceWire({ directory: join(directory, `${publishes}`), port: node.port, subscribers, topic, recordSize, publishes });
  const healthy = await LoadGenerator.start(native, wire(healthyCount, true).args);
  const stalledArgs = [...wire(count, false).args, '--stalled'];
  const runOnce = async (warmUp: number) => {
    await healthy.deliver(rate, isQuick ? 1 : warmUp);
    return meterRun(node.pid, healthy, () => healthy.deliver(rate, seconds));
  };
  const [without, withStalled]: [MeteredRun[], MeteredRun[]] = [[], []];
  let most: Stalled = { count: 0, unsentBytes: 0, residentMib: 0 };
  for (let index = 0; index < runCountOf(context); index++) {
    without.push(await runOnce(warmUpSeconds));
    const stalled = await LoadGenerator.start(native, stalledArgs);
    const seen = await stall(node, count);
    if (seen.count >= most.count) most = seen;
    withStalled.push(await runOnce(settlingSeconds));
    await stalled.end();
    await sleep(1000);
  }
  if (most.count < count * stalledShareMin) throw new Error(`only ${most.count} of ${count} subscribers stalled`);
  const p99 = ({ p99_ms }: LoadRun) => p99_ms;
  const missing = [...without, ...withStalled].reduce((sum, { expected, delivered }) => sum + expected - delivered, 0);
  printMeasurement('stalled-subscribers', context.case, {
    ack: guarantees.buffered,
    peer: 'the same without stalled subscribers',
    runs: withStalled.length,
    stalled_seen: most.count,
    unsent_mib: most.unsentBytes / 2 ** 20,
    resident_mib: most.residentMib,
    healthy_p50_ms: perRun(withStalled, ({ p50_ms }) => p50_ms),
    healthy_p99_ms: perRun(withStalled, p99),
    without_p99_ms: perRun(without, p99),
    without_p99_max_ms: Math.max(...without.map(p99)),
    healthy_missing: missing,
    ...pacedNumbers('healthy', withStalled),
    ...pacedNumbers('without', without),
    cpu_ratio: ratiosPerRun(withStalled, without, ({ server }) => server.cpuSeconds),
    latencies: { healthy: latenciesOf(withStalled), without: latenciesOf(without) },
  });
  await healthy.end();
  await node.end();
}

const context = parseScenarioContext();
const count = Number(context.case);
if (!(count > 0)) throw new Error(`unknown case "${context.case}": expected a number of subscribers`);
await measure(context, count);
