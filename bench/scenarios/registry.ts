// The schema registry with 20,000 subjects: lookups by ID, and what the subjects add to the time until a new process serves one.
// ```
// node dist/bench/scenarios/registry.js --directory DIR --case lookups [--quick]
// ```
import { join } from 'node:path';
import { startMillrace } from '../harness/node.js';
import { parseScenarioContext, printMeasurement, runCountOf } from '../harness/scenario.js';
import { interleave, perRun, ratiosPerRun } from '../harness/statistics.js';
import { type HttpRun, runHttpLoad } from '../load/http.js';
import { startNodeHttp } from '../peers/node-http.js';

const context = parseScenarioContext();
const subjectCount = context.isQuick ? 200 : 20_000;
const lookup = { path: '/registry/schemas/ids/1' };
const fields = Array.from({ length: 10 }, (_, index) => ({ name: `field${index}`, type: 'long' }));

async function request(port: number, path: string, init?: RequestInit): Promise<string> {
  const response = await fetch(`http://127.0.0.1:${port}${path}`, init);
  if (!response.ok) throw new Error(`${path} failed: ${await response.text()}`);
  return response.text();
}

/** Returns a data directory with this many subjects. */
async function prepare(count: number): Promise<string> {
  const data = join(context.directory, `data-${count}`);
  const node = await startMillrace(data);
  let next = 0;
  async function register(): Promise<void> {
    for (let index = next++; index < count; index = next++) {
      const body = JSON.stringify({ schema: JSON.stringify({ type: 'record', name: `R${index}`, fields }) });
      const init = { method: 'POST', headers: { 'content-type': 'application/json' }, body };
      await request(node.port, `/registry/subjects/topic-${index}-value/versions`, init);
    }
  }
  await Promise.all(Array.from({ length: 4 }, register));
  await node.end();
  return data;
}

async function msUntilFirstLookup(data: string): Promise<number> {
  const start = performance.now();
  const node = await startMillrace(data);
  await request(node.port, lookup.path);
  const elapsed = performance.now() - start;
  await node.end();
  return elapsed;
}

async function measureLookups(data: string) {
  const node = await startMillrace(data);
  const peer = await startNodeHttp(await request(node.port, lookup.path));
  const ours = { server: node, runs: [] as HttpRun[] };
  const bare = { server: peer, runs: [] as HttpRun[] };
  await interleave([ours, bare], runCountOf(context) + 1, async ({ server, runs }) => {
    runs.push(await runHttpLoad(server.pid, server.port, lookup, context.isQuick ? 1 : 3));
  });
  await Promise.all([node.end(), peer.end()]);
  // The first run was JIT warm-up.
  for (const { runs } of [ours, bare]) runs.shift();
  return {
    ours_requests_per_s: perRun(ours.runs, ({ perSecond }) => perSecond),
    bare_requests_per_s: perRun(bare.runs, ({ perSecond }) => perSecond),
    rate_ratio: ratiosPerRun(ours.runs, bare.runs, ({ perSecond }) => perSecond),
    cpu_ratio: ratiosPerRun(ours.runs, bare.runs, ({ server, requests }) => server.cpuSeconds / requests),
  };
}

const [small, large] = [await prepare(1), await prepare(subjectCount)];
const addedMs: number[] = [];
while (addedMs.length < runCountOf(context)) addedMs.push((await msUntilFirstLookup(large)) - (await msUntilFirstLookup(small)));
printMeasurement('registry', context.case, {
  peer: 'node:http, the same response',
  runs: addedMs.length,
  subjects: subjectCount,
  start_added_ms: perRun(addedMs, (ms) => ms),
  ...(await measureLookups(large)),
});
