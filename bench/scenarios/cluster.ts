// Three Millrace nodes against three Apache Kafka nodes. The cases share the two clusters, because Kafka takes half a minute
// to start and longer to warm up.
// ```
// node dist/bench/scenarios/cluster.js --directory DIR --case "produce 1 KiB,kill" --native PROGRAM --cache DIR [--quick]
// ```
import { parseScenarioContext, printMeasurement } from '../harness/scenario.js';
import { kafkaJars } from '../peers/kafka.js';
import { isAvailable } from '../peers/outcome.js';
import { type ClusterCase, Clusters } from './cluster/clusters.js';
import { measureKill } from './cluster/failover.js';
import { measureProduceRate } from './cluster/produce.js';

const measurements = new Map<string, ClusterCase>([
  ['produce 1 KiB', (clusters) => measureProduceRate(clusters, 1024)],
  ['kill', measureKill],
]);

const context = parseScenarioContext();
const jars = kafkaJars(context.cache);
const clusters = isAvailable(jars) ? new Clusters(context, jars.value) : undefined;
for (const name of context.case.split(',')) {
  const measure = measurements.get(name);
  if (measure === undefined) throw new Error(`unknown case "${name}": expected one of ${[...measurements.keys()].join(', ')}`);
  if (clusters === undefined) printMeasurement('cluster', name, jars);
  else await measureOrDiscard(name, measure, clusters);
}
await clusters?.discard();
// A case that failed may have left a client running.
process.exit(0);

/** A failure costs only its own case. The next one starts new clusters. */
async function measureOrDiscard(name: string, measure: ClusterCase, clusters: Clusters): Promise<void> {
  console.log(`measuring ${name}, after ${Math.round(process.uptime())} s`);
  try {
    printMeasurement('cluster', name, {
      ack: 'stable media, 3 of 3 replicas',
      peer: 'Apache Kafka: page cache, 3 of 3 replicas',
      ...(await measure(clusters)),
    });
  } catch (error) {
    console.log(`${name} failed: ${error}`);
    await clusters.discard();
  }
}
