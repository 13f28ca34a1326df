// What 20,000 visitors with two tables each cost three secured nodes, and then three Centrifugo servers. The case names the
// partitions of each topic.
//
// 1. The visitors arrive.
// 2. They stay connected while no row changes.
// 3. Each loses its connection, and resumes on any server.
// 4. One server gets SIGTERM, and is started again.
//
// The case fails if a visitor ends a step with wrong rows. The drivers' status after each step goes to stderr.
// ```
// node dist/bench/scenarios/visitors.js --directory DIR --case "3 partitions" --native PROGRAM --cache DIR [--visitors N]
// ```
import { join } from 'node:path';
import { meter, residentKibOf } from '../harness/meters/processes.js';
import { parseScenarioContext, printMeasurement, sleep } from '../harness/scenario.js';
import { Crowd, sum } from '../load/visitors/crowd.js';
import { CentrifugoSite, MillraceSite, type Site, sharedKeys } from '../load/visitors/site.js';
import { buildCentrifugo, centrifugoVersion } from '../peers/centrifugo.js';
import { isAvailable } from '../peers/outcome.js';

const context = parseScenarioContext({ visitors: '20000' });
const { directory, cache, isQuick } = context;
const count = isQuick ? 400 : Number(context.own.visitors);
/** Centrifugo pings every 25 s, and checks each subscription's position on every second such round. */
const idleMs = isQuick ? 2000 : 50_000;
/** After a restart, visitors are watched for this long, in which the node catches up. */
const afterRestartMs = isQuick ? 1000 : 10_000;

async function measure(site: Site) {
  const { servers } = site;
  const crowd = await Crowd.prepare(site, count, context);
  /** Returns what the step has cost, and then checks every visitor's rows. */
  const step = async (name: string, work: () => Promise<unknown>, pids = servers.pid) => {
    await crowd.mark();
    const [startMs, serversUsed, driversUsed] = [Date.now(), meter(pids), meter(crowd.pids)];
    await work();
    const [used, drivers, status] = [serversUsed(), driversUsed(), await crowd.whenLive()];
    const seconds = [used.wallSeconds, used.cpuSeconds, drivers.cpuSeconds].map((value) => value.toFixed(1));
    console.error(`${site.system}, ${name}: ${seconds[0]} s, servers ${seconds[1]} CPU-s, drivers ${seconds[2]} CPU-s`);
    console.error(JSON.stringify(status));
    return { ...used, driverCpuSeconds: drivers.cpuSeconds, status, untilLiveMs: status.lastLiveMs - startMs };
  };
  const emptyKib = sum(servers.pid.map(residentKibOf));
  const arrival = await step('arrival', () => crowd.connect());
  await crowd.whenCurrent();
  const idle = await step('idle', () => sleep(idleMs));
  await site.change(sharedKeys.slice(0, 1)).then(() => crowd.whenCurrent());
  const resume = await step('resume', () => crowd.connect());
  await crowd.whenCurrent();
  const restartThird = async () => {
    await servers.server(3).end();
    await servers.restart(3);
    await crowd.whenLive();
    await sleep(afterRestartMs);
  };
  const restart = await step('restart', restartThird, servers.pid.slice(0, 2));
  await site.change([...sharedKeys, ...crowd.ownKeys]).then(() => crowd.whenCurrent());
  crowd.end();
  const [first = 0, second = 0, third = 0] = restart.status.staleCounts;
  return {
    cpu_us: (arrival.cpuSeconds * 1e6) / count,
    driver_cpu_us: (arrival.driverCpuSeconds * 1e6) / count,
    retried_handshakes: arrival.status.events['HelloRetryRequest'] ?? 0,
    resume_cpu_us: (resume.cpuSeconds * 1e6) / count,
    kib: (idle.residentKib - emptyKib) / count,
    core_percent: (100 * idle.cpuSeconds) / idle.wallSeconds,
    idle_stale: sum(idle.status.staleCounts),
    resume_ms: restart.untilLiveMs,
    gap_ms: restart.status.staleMaxMs,
    others_stale: first + second,
    moved_stale: third,
  };
}

type Figures = Awaited<ReturnType<typeof measure>>;

const named = (variant: string, figures: Figures) =>
  Object.fromEntries(Object.entries(figures).map(([name, value]) => [`${variant}_${name}`, [value]]));

async function compareWithCentrifugo(ours: Figures) {
  const program = buildCentrifugo(cache);
  if (!isAvailable(program)) return program;
  const site = await CentrifugoSite.start(program.value, directory, join(directory, 'node-1/node-1/node.pem'));
  const theirs = await measure(site);
  await site.servers.kill();
  const ratio = (name: keyof Figures) => [ours[name] / theirs[name]];
  return {
    ...named('centrifugo', theirs),
    ...{ cpu_ratio: ratio('cpu_us'), resume_cpu_ratio: ratio('resume_cpu_us'), memory_ratio: ratio('kib') },
    ...{ idle_cpu_ratio: ratio('core_percent'), restart_ratio: ratio('resume_ms') },
  };
}

const site = await MillraceSite.start(directory, Number.parseInt(context.case, 10));
const ours = await measure(site);
await site.end();

printMeasurement('visitors', context.case, {
  ack: 'stable media, 3 replicas',
  peer: `three unconnected Centrifugo ${centrifugoVersion} servers with TLS: the latest publications in memory`,
  runs: 1,
  ...named('ours', ours),
  ...(await compareWithCentrifugo(ours)),
});
