// Soak test: runs a node for a long time under the load of one client, and checks that its memory and descriptor usage stay
// flat.
// ```
// node dist/bench/soak/soak.js --directory DIR --case "600 s at 1000/s"
// ```
import { join } from 'node:path';
import { cpuSecondsOf, descriptorsOf, residentKibOf } from '../harness/meters/processes.js';
import { guarantees, startMillrace } from '../harness/node.js';
import { parseScenarioContext, printMeasurement, type ScenarioContext, sleep } from '../harness/scenario.js';
import { type Distribution, mergeDistributions, type TimeSeriesPoint } from '../load/distribution.js';
import { flatnessOf, type Sample } from './flatness.js';
import { parseSoakName } from './run.js';
import { type Interval, Traffic } from './traffic.js';

const intervalsWanted = 60;
const intervalSecondsMax = 10;

interface Measured {
  readonly sample: Sample;
  readonly traffic: Interval;
  readonly seconds: number;
}

const columns = ['s', 'produced/s', 'consumed/s', 'p50 ms', 'p99 ms', 'MiB', 'descriptors', 'CPU'] as const;
const line = (cells: readonly (string | number)[]) => cells.map((cell) => String(cell).padStart(11)).join(' ');

function show(sample: Sample, { produced, consumed, p50Ms, p99Ms }: Interval, seconds: number, cpuSeconds: number): void {
  const { residentMib, descriptors } = sample;
  const rates = [produced, consumed].map((count) => (count / seconds).toFixed(0));
  const times = [p50Ms, p99Ms].map((ms) => ms.toFixed(1));
  const share = (cpuSeconds / seconds).toFixed(2);
  console.log(line([sample.seconds.toFixed(0), ...rates, ...times, residentMib.toFixed(0), descriptors, share]));
}

/** Combines the intervals into one latency histogram and time series. */
function latenciesOf(intervals: readonly Measured[]): Distribution {
  const timeSeries = intervals.map(
    ({ sample, traffic }): TimeSeriesPoint => [sample.seconds, traffic.p50Ms, traffic.p99Ms, traffic.maxMs],
  );
  const { histogram } = mergeDistributions(intervals.map(({ traffic }) => ({ histogram: traffic.histogram, timeSeries: [] })));
  return { histogram, timeSeries: [timeSeries.filter((point) => point.every(Number.isFinite))] };
}

async function soak({ directory, case: name }: ScenarioContext): Promise<void> {
  const { seconds: secondsMax, rate } = parseSoakName(name);
  const node = await startMillrace(join(directory, 'data'));
  const traffic = await Traffic.start(node.address, rate);
  const intervals: Measured[] = [];
  const startTime = performance.now();
  const step = Math.min(intervalSecondsMax, secondsMax / intervalsWanted);
  console.log(line(columns));
  for (let before = 0, cpuBefore = cpuSecondsOf(node.pid); before < secondsMax; ) {
    await sleep(step * 1000);
    const seconds = (performance.now() - startTime) / 1000;
    const cpu = cpuSecondsOf(node.pid);
    const sample = { seconds, residentMib: residentKibOf(node.pid) / 1024, descriptors: descriptorsOf(node.pid) };
    const measured = { sample, traffic: traffic.interval(), seconds: seconds - before };
    show(sample, measured.traffic, measured.seconds, cpu - cpuBefore);
    intervals.push(measured);
    [before, cpuBefore] = [seconds, cpu];
  }
  const missing = await traffic.end();
  await node.end();
  const { isFlat, findings } = flatnessOf(intervals.map(({ sample }) => sample));
  console.log(findings.join('\n'));
  printMeasurement('soak', name, {
    ack: guarantees.fsync,
    ours_growing: isFlat ? 0 : 1,
    ours_missing: missing,
    ours_p99_ms: intervals.map(({ traffic }) => traffic.p99Ms).filter(Number.isFinite),
    ours_krecords_per_s: intervals.map(({ traffic, seconds }) => traffic.produced / seconds / 1000),
    ours_resident_mib: intervals.map(({ sample }) => sample.residentMib),
    ours_descriptors: intervals.map(({ sample }) => sample.descriptors),
    latencies: { ours: latenciesOf(intervals) },
  });
}

await soak(parseScenarioContext());
