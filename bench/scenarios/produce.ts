// Produce throughput for every workload shape: sends batches over one of Millrace's protocols and reads them back, compared
// with another server that receives the same batches.
// ```
// node dist/bench/scenarios/produce.js --scenario websocket-produce --case "page cache" --directory DIR --native PROGRAM [--quick]
// ```

import { inEachMode } from '../harness/cores-awake.js';
import type { Fields, Numbers } from '../harness/measurement.js';
import { systemCallsOf } from '../harness/meters/system-calls.js';
import { serverSeconds, usageNumbers } from '../harness/meters/usage.js';
import { guarantees, syncMethod } from '../harness/node.js';
import { parseScenarioContext, printMeasurement, runCountOf, type ScenarioContext } from '../harness/scenario.js';
import { interleave, perRun, ratiosPerRun } from '../harness/statistics.js';
import { type CountedBatch, compressedBatch, fullBatch, keyedBatch } from '../load/batches.js';
import { LoadGenerator, latenciesOf, type MeteredRun, meterWriteRun, type ReadResult, readOnce } from '../load/generator.js';
import { isMetered, readNumbers } from '../load/servers/read-numbers.js';
import { type ServerUnderTest, serverStarters } from '../load/servers/servers.js';
import { buildShapes, type Shape, shapes } from '../load/servers/shapes.js';
import { warmUp } from '../load/servers/warm-up.js';
import { syncedOnceRate } from '../load/synced-once.js';
import { noOtherLogs, type OtherLogs, startOtherLogs } from '../peers/logs.js';
import { isAvailable } from '../peers/outcome.js';

/** Batch bytes in flight. With small batches, the request limit below applies first. */
const inFlightSize = 2 << 20;
const inFlightMax = 32;
/** Bytes per warm-up run. With small batches, the batch limit below applies first. */
const warmUpRunSize = 128 << 20;
const warmUpRunMax = 20_000;
/** Kafka syncs a file for every batch, which on a busy disk means about 100 per second. */
const syncedWarmUpRunMax = 2000;

interface Work {
  readonly batch: Uint8Array;
  readonly records: number;
  readonly window: number;
  /** False for acks=0, whose latency is meaningless. */
  readonly isAcknowledged: boolean;
  readonly isSynced: boolean;
}

interface Produced extends MeteredRun {
  readonly read?: ReadResult;
}

interface Variant {
  readonly target: ServerUnderTest;
  readonly runs: Produced[];
  /** Batches per run, determined by the warm-up. */
  batchCount: number;
  /** Total batches sent to this variant so far. */
  sentCount: number;
}

async function batchFor({ codec, keyed, batchSize, recordSize }: Shape): Promise<CountedBatch> {
  if (codec !== undefined) return compressedBatch(codec, batchSize, recordSize);
  return keyed === undefined ? fullBatch(batchSize, recordSize) : keyedBatch(keyed, recordSize);
}

async function workFor(shape: Shape): Promise<Work> {
  const { batch, count: records } = await batchFor(shape);
  const whole = shape.codec === undefined ? batch.length : shape.batchSize;
  const window = Math.min(Math.max(Math.floor(inFlightSize / whole), 2), inFlightMax);
  return { batch, records, window, isAcknowledged: shape.acks !== 'none', isSynced: shape.durability === 'fsync' };
}

/** Creates a topic and starts clients that produce to it. */
async function openTopic({ native }: ScenarioContext, { target, sentCount }: Variant, batch: Uint8Array) {
  const topic = `produced-${sentCount}`;
  return { topic, load: await LoadGenerator.start(native, (await target.open(topic, batch)).args) };
}

async function runOnce(context: ScenarioContext, variant: Variant, work: Work, count: number): Promise<Produced> {
  const { target } = variant;
  const { batch, records, window } = work;
  const { topic, load } = await openTopic(context, variant, batch);
  // Send an extra eighth first, unmeasured, because the first batches meet new connections and an empty topic.
  const all = count + Math.ceil(count / 8);
  await load.produce(all - count, window);
  const produced = await meterWriteRun(target.pid, context.directory, load, () => load.produce(count, window));
  await load.end();
  variant.sentCount += all;
  if (produced.delivered !== count) throw new Error(`only ${produced.delivered} of ${count} batches were acknowledged`);
  return { ...produced, ...(await readBack(context, target, topic, { count: all, batch, records })) };
}

type Stored = Pick<Work, 'batch' | 'records'> & { readonly count: number };

/** Verifies that all acknowledged records are stored, then reads them back while they are still in the page cache. */
async function readBack(
  { native }: ScenarioContext,
  { stored: log, pid }: ServerUnderTest,
  topic: string,
  { count, batch, records }: Stored,
) {
  if (log === undefined) return {};
  const [stored, expected] = [await log.count(topic), records * count];
  if (stored !== expected) throw new Error(`${expected} records were acknowledged, but ${stored} are stored`);
  const reader = { program: native, pid, wire: log.reading(topic), size: count * batch.length };
  return { read: await readOnce(reader) };
}

/** Warms up on a single topic, because a few topics with thousands of partitions each would overload a broker. */
async function warmUpVariant(context: ScenarioContext, variant: Variant, work: Work, runCount: number): Promise<void> {
  const { length: batchSize } = work.batch;
  const smallCount = Math.min(Math.ceil(warmUpRunSize / batchSize), work.isSynced ? syncedWarmUpRunMax : warmUpRunMax);
  const runs = { count: runCount, batchSize };
  const { name, pid, stored } = variant.target;
  const { topic, load } = await openTopic(context, variant, work.batch);
  const shortRun = async () => {
    const produced = await load.produce(smallCount, work.window);
    variant.sentCount += smallCount;
    if (stored !== undefined)
      await readOnce({ program: context.native, pid, wire: stored.reading(topic), size: smallCount * batchSize });
    return produced;
  };
  // Discard the first run: it meets new connections and an empty topic, so its rate is not representative.
  await shortRun();
  variant.batchCount = await warmUp(context, name, runs, shortRun);
  await load.end();
}

/** Counts the system calls for producing batches and for reading them back. */
async function countCalls(context: ScenarioContext, variant: Variant, { batch, window }: Work): Promise<Fields> {
  if (!context.countsSystemCalls) return {};
  const { target, batchCount } = variant;
  const { topic, load } = await openTopic(context, variant, batch);
  const produced = await systemCallsOf(
    context,
    { variant: target.name, unit: 'batch' },
    target.pid,
    async () => (await load.produce(batchCount, window)).delivered,
  );
  await load.end();
  variant.sentCount += batchCount;
  const reading = target.stored?.reading(topic);
  if (reading === undefined) return produced;
  const reader = await LoadGenerator.start(context.native, reading.args);
  const read = await systemCallsOf(
    context,
    { variant: target.name, unit: 'batch_read_back' },
    target.pid,
    async () => (await reader.read(batchCount * batch.length)).delivered / batch.length,
  );
  await reader.end();
  return { ...produced, ...read };
}

const rate = ({ delivered, wall_s }: Produced) => delivered / wall_s;
/** Server CPU microseconds per batch. */
const server = (run: Produced) => (serverSeconds(run) / run.delivered) * 1e6;

function numbersOf({ target: { name }, runs }: Variant, { batch, records, isAcknowledged }: Work): Numbers {
  return {
    [`${name}_krecords_per_s`]: perRun(runs, (run) => (rate(run) * records) / 1000),
    [`${name}_batches_per_s`]: perRun(runs, rate),
    [`${name}_cpu_us`]: perRun(runs, server),
    ...(isAcknowledged ? { [`${name}_p99_ms`]: perRun(runs, ({ p99_ms }) => p99_ms) } : {}),
    ...usageNumbers(name, runs, 'gb', ({ delivered }) => (delivered * batch.length) / 1e9),
    ...readNumbers(
      `${name}_read`,
      runs.map(({ read }) => read),
    ),
  };
}

async function otherLogsOf(context: ScenarioContext, { recordSize, durability }: Shape): Promise<OtherLogs> {
  return context.scenario === 'websocket-produce'
    ? startOtherLogs(context, { recordSize, isSynced: durability === 'fsync' })
    : noOtherLogs;
}

async function measure(context: ScenarioContext, shape: Shape): Promise<void> {
  const start = serverStarters.get(context.scenario);
  if (start === undefined)
    throw new Error(`unknown scenario "${context.scenario}": expected one of ${[...serverStarters.keys()].join(', ')}`);
  const work = await workFor(shape);
  const servers = await start(context, shape);
  const variantOf = (target: ServerUnderTest): Variant => ({ target, runs: [], batchCount: 0, sentCount: 0 });
  const ours = variantOf(servers.ours);
  const others = isAvailable(servers.other) ? [variantOf(servers.other.value)] : [];
  const variants = [ours, ...others];
  const modes = shape.durability === 'fsync' ? context.coresAwake : (['none'] as const);
  for (const variant of variants) await warmUpVariant(context, variant, work, runCountOf(context) * modes.length);
  await inEachMode(context.native, modes, async (coresAwake) => {
    for (const { runs } of variants) runs.splice(0);
    const steps = variants.map(
      (variant) => async () => void variant.runs.push(await runOnce(context, variant, work, variant.batchCount)),
    );
    const logs = await otherLogsOf(context, shape);
    await interleave([...steps, ...logs.steps], runCountOf(context), (step) => step());
    const calls: Fields[] = [];
    for (const variant of variants) calls.push(await countCalls(context, variant, work));
    printMeasurement(context.scenario, context.case, {
      coresAwake,
      ack: shape.acks === 'none' ? 'none' : guarantees[shape.durability],
      peer: [servers.peer, ...logs.descriptions].join('; '),
      ...(isAvailable(servers.other) ? {} : { unavailable: servers.other.unavailable }),
      ...measured(ours, others, work),
      ...(await servers.ours.work?.(ours.sentCount, ours.sentCount * work.batch.length)),
      ...(shape.durability === 'fsync' ? { sync: syncMethod, ...diskLimitNumbers(context, ours, work) } : {}),
      ...logs.numbers(),
      ...Object.assign({}, ...calls),
    });
    await logs.end();
  });
  await Promise.all(variants.map((variant) => variant.target.end()));
}

function measured(ours: Variant, others: readonly Variant[], work: Work): Fields {
  const variants = [ours, ...others];
  return {
    runs: ours.runs.length,
    records_per_batch: work.records,
    batch_kib: work.batch.length / 1024,
    ...Object.assign({}, ...variants.map((variant) => numbersOf(variant, work))),
    ...Object.assign({}, ...others.map(({ runs }) => ratios(ours.runs, runs))),
    ...(work.isAcknowledged
      ? { latencies: Object.fromEntries(variants.map(({ target, runs }) => [target.name, latenciesOf(runs)])) }
      : {}),
  };
}

/** Compares the rate with the disk's durable write rate, the upper bound for any log on this disk. */
function diskLimitNumbers({ directory }: ScenarioContext, { runs }: Variant, { batch }: Work): Numbers {
  const diskLimit = syncedOnceRate(directory) / batch.length;
  return { synced_once_batches_per_s: diskLimit, rate_to_synced_once: perRun(runs, (run) => rate(run) / diskLimit) };
}

function ratios(ours: readonly Produced[], peer: readonly Produced[]): Numbers {
  const isReadMetered = [...ours, ...peer].every(({ read }) => read !== undefined && isMetered(read));
  return {
    rate_ratio: ratiosPerRun(ours, peer, rate),
    cpu_ratio: ratiosPerRun(ours, peer, server),
    ...(isReadMetered ? { read_cpu_ratio: ratiosPerRun(ours, peer, ({ read }) => read?.serverPerGigabyte ?? Number.NaN) } : {}),
  };
}

const context = parseScenarioContext();
const known = context.scenario === 'builds' ? buildShapes : shapes;
const shape = known.get(context.case);
if (shape === undefined) throw new Error(`unknown case "${context.case}": expected one of ${[...known.keys()].join(', ')}`);
await measure(context, shape);
