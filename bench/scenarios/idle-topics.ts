// CPU and memory usage of a node that has topics but no traffic.
// ```
// node dist/bench/scenarios/idle-topics.js --directory DIR --case 1000 [--quick]
// ```
import { join } from 'node:path';
import { meter, residentKibOf } from '../harness/meters/processes.js';
import { startMillrace } from '../harness/node.js';
import { parseScenarioContext, printMeasurement, runCountOf, sleep } from '../harness/scenario.js';
import { createTopic } from '../load/kafka/topics.js';

/** Time for the background work of topic creation to finish. */
const settleMs = 10_000;

const context = parseScenarioContext();
const count = Number(context.case);
if (!(count > 0)) throw new Error(`unknown case "${context.case}": expected a number of topics`);
const node = await startMillrace(join(context.directory, 'data'));
for (let created = 0; created < count; created++)
  await createTopic(node.kafka, { name: `idle-${created}`, partitions: 1, configs: {} });
await sleep(settleMs);
const shares: number[] = [];
for (let runIndex = 0; runIndex < runCountOf(context); runIndex++) {
  const server = meter(node.pid);
  await sleep(context.isQuick ? 5_000 : 30_000);
  const { cpuSeconds, wallSeconds } = server();
  shares.push((cpuSeconds / wallSeconds) * 100);
}
printMeasurement('idle-topics', context.case, {
  runs: shares.length,
  ours_core_percent: shares,
  ours_resident_mib: residentKibOf(node.pid) / 1024,
});
await node.end();
