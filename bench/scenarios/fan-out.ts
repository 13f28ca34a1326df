// Fan-out of 100-byte records from one publisher to many live subscribers, at a fixed rate.
// ```
// node dist/bench/scenarios/fan-out.js --directory DIR --case "1000 at 50" --native PROGRAM [--quick]
// ```
import { join } from 'node:path';
import type { Fields, Numbers } from '../harness/measurement.js';
import { systemCallsOf } from '../harness/meters/system-calls.js';
import { copiedAt, createTopic, guarantees, metricOf, startMillrace } from '../harness/node.js';
import { parseScenarioContext, printMeasurement, runCountOf, type ScenarioContext } from '../harness/scenario.js';
import { interleave, perRun, ratiosPerRun } from '../harness/statistics.js';
import { LoadGenerator, type LoadRun, type MeteredRun, meterRun, pacedNumbers } from '../load/generator.js';
import { millraceWire } from '../load/wires.js';
import { isAvailable, missingPeersOf, type Peer } from '../peers/outcome.js';
import { type PubSubPeer, pubSubPeers, pubSubPeersDescription } from '../peers/pub-sub.js';

const recordSize = 100;
const topic = 'fan-out';
export const fanOutLimits = ['--connections-max', '20000', '--idle-seconds-max', '3600', '--requests-max', '65536'];

/** A server with its subscribers and its runs so far. */
interface Variant {
  /** The prefix of its metric names. */
  readonly name: 'ours' | PubSubPeer['name'];
  readonly pid: number;
  readonly load: LoadGenerator;
  readonly runs: MeteredRun[];
  /** Returns the copies per byte (a count, not a timing) for everything that the server has sent. */
  copies?(): Promise<Numbers>;
  end(): Promise<void>;
}

/** CPU seconds per million deliveries, or NaN for a run that delivered nothing. */
const perMillion = (seconds: number, { delivered, drained }: LoadRun) =>
  delivered === 0 ? Number.NaN : (seconds / (delivered + drained)) * 1e6;

async function startNode({ directory, native }: ScenarioContext, subscribers: number): Promise<Variant> {
  const node = await startMillrace(join(directory, 'data'), ...fanOutLimits);
  await createTopic(node, topic, 'buffered');
  const wire = millraceWire({ directory: join(directory, 'ours'), port: node.port, subscribers, topic, recordSize });
  const load = await LoadGenerator.start(native, wire.args);
  const copies = async () => {
    const published = await metricOf(node, 'millrace_gateway_pushed_bytes_total');
    return { copies_per_published_byte: (await copiedAt(node, 'frame')) / published };
  };
  return { name: 'ours', pid: node.pid, load, runs: [], copies, end: () => load.end().then(() => node.end()) };
}

async function startPubSubPeer(
  context: ScenarioContext,
  subscribers: number,
  { name, start, wire }: PubSubPeer,
): Promise<Peer<Variant>> {
  const server = await start(context.cache, join(context.directory, name));
  if (!isAvailable(server)) return server;
  const { port, pid, end } = server.value;
  const options = { directory: join(context.directory, `${name}-wire`), port, subscribers, topic, recordSize };
  const load = await LoadGenerator.start(context.native, wire(options).args);
  return { value: { name, pid, load, runs: [], end: () => load.end().then(() => end()) } };
}

const server = (measured: MeteredRun) => perMillion(measured.server.cpuSeconds, measured);

function numbersOf({ name, runs }: Variant): Numbers {
  return {
    [`${name}_cpu_per_million`]: perRun(runs, server),
    [`${name}_p50_ms`]: perRun(runs, ({ p50_ms }) => p50_ms),
    [`${name}_p99_ms`]: perRun(runs, ({ p99_ms }) => p99_ms),
    ...pacedNumbers(name, runs),
    [`${name}_missing`]: runs.reduce((sum, { expected, delivered }) => sum + expected - delivered, 0),
  };
}

if (import.meta.main) {
  const context = parseScenarioContext();
  const [subscribers, rate] = [1000, 50];
  const ours = await startNode(context, subscribers);
  const optionalPeers: Peer<Variant>[] = [];
  for (const pubSubPeer of pubSubPeers) optionalPeers.push(await startPubSubPeer(context, subscribers, pubSubPeer));
  const variants = [ours, ...optionalPeers.filter(isAvailable).map(({ value }) => value)];
  for (const { load } of variants) await load.deliver(25, 2);
  await interleave(variants, runCountOf(context), async ({ pid, load, runs }) => {
    runs.push(await meterRun(pid, load, () => load.deliver(rate, context.isQuick ? 2 : 3)));
  });
  const nats = variants.find(({ name }) => name === 'nats');
  const all = variants.flatMap(({ runs }) => runs);
  const calls: Fields[] = [];
  for (const { name, pid, load } of variants)
    calls.push(
      await systemCallsOf(context, { variant: name, unit: 'delivery' }, pid, async () => (await load.deliver(rate, 2)).delivered),
    );
  const copies = await ours.copies?.();
  printMeasurement(context.scenario, context.case, {
    ack: guarantees.buffered,
    peer: `${pubSubPeersDescription}: no log, at-most-once delivery`,
    rate_per_s: rate,
    runs: ours.runs.length,
    ...Object.assign({}, ...variants.map(numbersOf), ...calls),
    ...(nats && { nats_cpu_ratio: ratiosPerRun(ours.runs, nats.runs, server) }),
    ...copies,
    client_send_delay_ms: Math.max(...all.map(({ send_delay_ms }) => send_delay_ms)),
    ...missingPeersOf(optionalPeers),
  });
  await Promise.all(variants.map((variant) => variant.end()));
}
