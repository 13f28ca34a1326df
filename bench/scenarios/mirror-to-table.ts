// The time from a write at Apache Kafka to a table's change on a node that mirrors it, against Kafka's Java console consumer. Both get
// the same 100 records a second, and this process takes all times.
// ```
// node dist/bench/scenarios/mirror-to-table.js --directory DIR --case "100 per second" --cache DIR [--quick]
// ```
import { spawn } from 'node:child_process';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { connect } from '@millrace/client';
import { Kafka, logLevel, Partitioners } from 'kafkajs';
import { startMillrace } from '../harness/node.js';
import { parseScenarioContext, printMeasurement, runCountOf, sleep } from '../harness/scenario.js';
import { percentile } from '../harness/statistics.js';
import { kafkaJars, startKafkaFromJars } from '../peers/kafka.js';
import { isAvailable } from '../peers/outcome.js';

const context = parseScenarioContext();
const topic = 'rows';

async function measure(jars: string) {
  const broker = await startKafkaFromJars(jars, join(context.directory, 'kafka'));
  if (!isAvailable(broker)) return broker;
  const { address } = broker.value;
  const kafka = new Kafka({ brokers: [address], logLevel: logLevel.NOTHING });
  const [admin, producer] = [kafka.admin(), kafka.producer({ createPartitioner: Partitioners.DefaultPartitioner })];
  await Promise.all([admin.connect(), producer.connect()]);
  await admin.createTopics({
    topics: [{ topic, configEntries: [{ name: 'cleanup.policy', value: 'compact' }] }],
    waitForLeaders: false,
  });
  const node = await startMillrace(join(context.directory, 'node'));
  const client = await connect(node.address);
  await client.admin.createMirror({ name: topic, mode: 'link', topics: topic, source: { bootstrap: [address] } });
  while (!(await client.admin.listTopics()).some(({ name }) => name === topic)) await sleep(100);
  const [ours, theirs] = [[] as number[], [] as number[]];
  client
    .table(topic, { valueDeserializer: (bytes) => Number(Buffer.from(bytes ?? [])) })
    .on('change', ({ value = 0 }) => ours.push(performance.now() - value));
  const options = ['--bootstrap-server', address, '--topic', topic, '--partition', '0'];
  const java = spawn('java', ['-cp', `${jars}/*`, 'org.apache.kafka.tools.consumer.ConsoleConsumer', ...options]);
  createInterface({ input: java.stdout }).on('line', (line) => theirs.push(performance.now() - Number(line)));
  const run = async () => {
    for (let index = 0; index < (context.isQuick ? 300 : 1500); index++)
      await Promise.all([producer.send({ topic, messages: [{ key: `${index}`, value: `${performance.now()}` }] }), sleep(10)]);
    return [ours, theirs].map((latencies) => percentile(latencies.splice(0), 0.99));
  };
  const runs = [];
  await run();
  while (runs.length < runCountOf(context)) runs.push(await run());
  java.kill();
  client.destroy();
  await Promise.all([admin.disconnect(), producer.disconnect(), node.end(), broker.value.end('SIGKILL')]);
  return {
    ack: 'page cache at Kafka, then stable media here',
    peer: 'the Java console consumer of that Kafka',
    runs: runs.length,
    ours_p99_ms: runs.map(([ms = 0]) => ms),
    java_p99_ms: runs.map(([, ms = 0]) => ms),
    added_p99_ms: runs.map(([ms = 0, javaMs = 0]) => ms - javaMs),
  };
}

const jars = kafkaJars(context.cache);
printMeasurement('mirror-to-table', context.case, { ...(isAvailable(jars) ? await measure(jars.value) : jars) });
