// Entry point of `npm run soak`: mixed load on three secured nodes. bench/README.md describes the load and the checks.
import { mkdirSync, mkdtempSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { root } from '#paths';
import { benchFolder } from '../harness/bench-folder.js';
import { sleep } from '../harness/scenario.js';
import { removeScratch } from '../harness/scratch.js';
import { until } from '../load/cluster/until.js';
import { installedJavaProgram } from '../peers/installed.js';
import { History, type Readers } from './checks/history.js';
import type { Progress } from './checks/progress.js';
import { openPages } from './clients/browser.js';
import { writeCompacted } from './clients/compaction.js';
import { startJava, startKcat } from './clients/kafka.js';
import type { Load } from './clients/load.js';
import { consumeInGroup } from './clients/sdk-group.js';
import { write } from './clients/sdk-writers.js';
import { type Subscriber, subscribe } from './clients/subscriber.js';
import { SecuredCluster } from './cluster.js';
import { flatnessOf } from './flatness.js';
import { legend, NodeMonitor } from './monitor.js';
import { Output } from './output.js';
import { churnMs, type Options, parseOptions, patienceMs, topics, writersOf } from './plan.js';
import { setUp, startRetention } from './setup.js';

const [events, transfers] = [topics.events.name, topics.transfers.name];
const sdkSubscriber: Subscriber = { name: 'sdk', topics: [events, transfers] };
const pages: readonly Subscriber[] = [
  { name: 'browser-steady', topics: [transfers] },
  { name: 'browser-resuming', topics: [events, transfers], connectionMs: 3 * churnMs },
];
const readers: Readers = {
  ...Object.fromEntries([sdkSubscriber, ...pages].map((each) => [each.name, each.topics])),
  'sdk-group': [events],
  'java-group': [events],
  'java-uncommitted': [events],
  'java-committed': [events, transfers],
  librdkafka: [transfers],
};
const activities = [
  ...['sdk-group', 'java-group'].flatMap((group) => [`${group} members replaced`, `${group} offsets committed`]),
  ...['compacted rounds acknowledged', 'compacted topic comparisons'],
];
const sampleMs = 15_000;
const output = new Output();

async function soak({ seconds, rate }: Options, directory: string): Promise<void> {
  output.print('installing the Java client');
  const java = await installedJavaProgram(join(benchFolder, 'soak/clients/SoakLoad.java'));
  output.print(`starting three secured nodes in ${directory}`);
  const cluster = await SecuredCluster.start(directory);
  const admin = await cluster.connect('admin');
  output.print('creating users and topics, and filling the rings');
  await setUp(cluster, admin, seconds);
  const history = new History([...writersOf('sdk', rate), ...writersOf('java', rate)], readers, output.violation, output.note);
  const writing = new AbortController();
  const load = { cluster, directory, rate, report: history.report, writingEnded: writing.signal };
  output.print(`starting the clients, for ${seconds} s at ${rate} records/s; the nodes' pids are ${cluster.processes.pid}`);
  const browser = await openPages(load, pages);
  startJava(load, java);
  startKcat(load);
  const written = runSdkClients(load);
  const notStarted = await until(patienceMs / 1000, () => history.progress.stalled().join(', ') || undefined);
  if (notStarted !== undefined) throw new Error(`part of the load did not start: ${notStarted}`);
  await startRetention(admin, seconds);
  history.progress.require(...activities);
  await watch(load, history.progress, seconds);
  writing.abort();
  await drain(history, written);
  for (const [activity, count] of [...history.progress.totals].sort()) output.print(`${String(count).padStart(11)} ${activity}`);
  await browser.close();
  await cluster.processes.kill();
}

/** Resolves once the writers have finished. */
async function runSdkClients(load: Load): Promise<void> {
  void subscribe(sdkSubscriber, (attempt) => load.cluster.connect('reader', attempt), load.report);
  for (const slot of [1, 2]) void consumeInGroup(load, slot);
  await Promise.all([writeCompacted(load), ...writersOf('sdk', load.rate).map((writer) => write(load, writer))]);
}

/** Samples the nodes for the duration of the run. The first quarter is a warm-up, for progress as it is for flatness. */
async function watch(load: Load, progress: Progress, seconds: number): Promise<void> {
  const monitors = load.cluster.processes.nodes.map((node) => new NodeMonitor(load, node, progress));
  const startMs = performance.now();
  const elapsed = () => (performance.now() - startMs) / 1000;
  output.print(legend);
  for (const quarter of [1, 2, 3, 4]) {
    while (elapsed() < (seconds * quarter) / 4) {
      await sleep(sampleMs - ((performance.now() - startMs + 1) % sampleMs) + 1);
      const at = elapsed();
      const columns = await Promise.all(monitors.map((monitor) => monitor.sample(at)));
      const read = progress.totals.get(`sdk records of ${events}`) ?? 0;
      output.print(
        `${at.toFixed(0).padStart(5)} s |${columns.join(' |')} | ${read} events, ${output.violationsCount} violations`,
      );
    }
    const stalled = progress.endPeriod();
    if (quarter > 1 && stalled.length > 0) output.violation(`no progress in quarter ${quarter}: ${stalled.join(', ')}`);
  }
  for (const { name, samples } of monitors) {
    const { isFlat, findings } = flatnessOf(samples);
    (isFlat ? output.print : output.violation)(`${name}: ${findings.join('; ')}`);
  }
}

async function drain(history: History, written: Promise<void>): Promise<void> {
  output.print('waiting for every reader to receive every acknowledged record');
  let writers = ['the SDK writers have not finished'];
  void written.then(() => (writers = []));
  const left = await until(patienceMs / 1000, () => [...writers, ...history.outstanding()].join('; ') || undefined);
  if (left !== undefined) output.violation(`${patienceMs / 1000} s after the load ended, ${left}`);
}

async function main(options: Options | string): Promise<number> {
  if (typeof options === 'string') {
    console.error(`${options}; see npm run soak -- --help`);
    return 2;
  }
  const parent = resolve(options.directory ?? join(root, 'target/scratch'));
  mkdirSync(parent, { recursive: true });
  const directory = mkdtempSync(join(parent, 'millrace-soak-'));
  await soak(options, directory).catch(onFailure);
  if (output.violationsCount > 0) {
    output.print(`FAILED with ${output.violationsCount} violations; logs, metrics and data are kept in ${directory}`);
    return 1;
  }
  removeScratch(directory);
  output.print('passed');
  return 0;
}

const onFailure = (error: unknown) => output.violation(error instanceof Error ? String(error.stack) : String(error));

process.on('unhandledRejection', onFailure);
// Exiting ends the readers, and kills all child processes.
for (const signal of ['SIGINT', 'SIGTERM', 'SIGHUP']) process.on(signal, () => process.exit(130));
process.exit(await main(parseOptions(process.argv.slice(2))));
