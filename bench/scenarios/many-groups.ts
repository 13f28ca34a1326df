// The CPU cost of an offset commit and the memory per group with many consumer groups, compared with Apache Kafka.
// ```
// node dist/bench/scenarios/many-groups.js --directory DIR --case 1000 --native PROGRAM --cache DIR [--quick]
// ```
import { inEachMode } from '../harness/cores-awake.js';
import { directoriesOf, startKafkaFor, startMillraceFor } from '../harness/host-setup.js';
import type { Numbers } from '../harness/measurement.js';
import { meter, residentKibOf } from '../harness/meters/processes.js';
import { type ResourceUsage, serverSeconds, usageNumbers } from '../harness/meters/usage.js';
import { guarantees, syncMethod } from '../harness/node.js';
import { parseScenarioContext, printMeasurement, runCountOf, type ScenarioContext } from '../harness/scenario.js';
import { interleave, perRun, ratiosPerRun } from '../harness/statistics.js';
import { Groups } from '../load/kafka/groups.js';
import { createTopic } from '../load/kafka/topics.js';
import { type Broker, type BrokerVariant, meterUntilFlushed, unsynced } from '../load/kafka/variant.js';
import { isAvailable } from '../peers/outcome.js';

const topic = 'read-by-many';
const connections = 8;

interface CommitRun extends ResourceUsage {
  readonly commits: number;
}

interface GroupVariant extends BrokerVariant<CommitRun> {
  readonly groups: Groups;
  /** Time until all groups are stable, on a freshly started broker. */
  readonly joinSeconds: number;
  /** Growth of the broker's resident memory while the groups joined. */
  readonly grownMib: number;
}

async function createVariant(
  name: string,
  broker: Broker,
  configs: GroupVariant['configs'],
  count: number,
): Promise<GroupVariant> {
  await createTopic(broker.address, { name: topic, partitions: 1, configs });
  const groups = await Groups.open(broker.address, topic, connections);
  // The very first group triggers the creation of the offsets topic, which should not be measured.
  await groups.join(['first']);
  const [resident, startTime] = [residentKibOf(broker.pid), performance.now()];
  await groups.join(Array.from({ length: count }, (_, index) => `group-${index}`));
  const joinSeconds = (performance.now() - startTime) / 1000;
  return { name, broker, configs, runs: [], groups, joinSeconds, grownMib: (residentKibOf(broker.pid) - resident) / 1024 };
}

async function runOnce(context: ScenarioContext, { broker, groups }: GroupVariant, commits: number): Promise<CommitRun> {
  const { result: client, ...spent } = await meterUntilFlushed(broker.pid, directoriesOf(context), async () => {
    const own = meter(process.pid);
    await groups.commit(commits);
    return own();
  });
  return { ...spent, client, commits };
}

/** Server CPU microseconds per offset commit. */
const serverUs = (run: CommitRun) => (serverSeconds(run) / run.commits) * 1e6;

function numbersOf({ name, runs, joinSeconds, grownMib }: GroupVariant): Numbers {
  return {
    [`${name}_commits_per_s`]: perRun(runs, ({ commits, client }) => commits / client.wallSeconds),
    [`${name}_cpu_us`]: perRun(runs, serverUs),
    ...usageNumbers(name, runs, 'million', ({ commits }) => commits / 1e6),
    [`${name}_joined_s`]: joinSeconds,
    [`${name}_grown_mib`]: grownMib,
  };
}

async function measure(context: ScenarioContext, count: number): Promise<void> {
  const commits = context.isQuick ? 2_000 : 20_000;
  // No initial rebalance delay, as in the peer's configuration.
  const node = await startMillraceFor(context, '--group-initial-rebalance-delay-ms', '0');
  const kafka = await startKafkaFor(context);
  const ours = await createVariant('ours', { pid: node.pid, address: node.kafka }, unsynced, count);
  const peers = isAvailable(kafka) ? [await createVariant('kafka', kafka.value, {}, count)] : [];
  const variants = [ours, ...peers];
  for (const variant of variants) {
    // Under load, JIT compilation takes half a minute for Java and a few seconds for JavaScript.
    const warmAtMs = performance.now() + (variant === ours ? 5000 : 30_000);
    do await variant.groups.commit(commits / 10);
    while (!context.isQuick && performance.now() < warmAtMs);
  }
  await inEachMode(context.native, context.coresAwake, async (coresAwake) => {
    for (const { runs } of variants) runs.splice(0);
    await interleave(
      variants,
      runCountOf(context),
      async (variant) => void variant.runs.push(await runOnce(context, variant, commits)),
    );
    printMeasurement('many-groups', context.case, {
      coresAwake,
      ack: guarantees.fsync,
      sync: syncMethod,
      peer: 'Apache Kafka: page cache, 1 of 1 replicas',
      runs: ours.runs.length,
      ...Object.assign({}, ...variants.map(numbersOf)),
      ...Object.assign({}, ...peers.map(({ runs }) => ({ cpu_ratio: ratiosPerRun(ours.runs, runs, serverUs) }))),
      ...(isAvailable(kafka) ? {} : { unavailable: kafka.unavailable }),
    });
  });
  for (const { groups } of variants) groups.close();
  await node.end();
  if (isAvailable(kafka)) await kafka.value.end();
}

const context = parseScenarioContext();
const count = Number(context.case);
if (!(count > 0)) throw new Error(`unknown case "${context.case}": expected a number of groups`);
await measure(context, count);
