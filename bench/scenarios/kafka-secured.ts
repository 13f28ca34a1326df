// Kafka's performance tools with TLS, SCRAM and ACLs, against Millrace and Apache Kafka. Two more variants show what security
// costs Millrace: the same work on a node without it, and on a node with 10,000 further ACLs.
// ```
// node dist/bench/scenarios/kafka-secured.js --directory DIR --case "produce 1 KiB" --cache DIR [--quick]
// ```
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { freeSizeOf, untilFreed } from '../harness/free-space.js';
import { type ResourceUsage, serverSeconds, usageNumbers } from '../harness/meters/usage.js';
import { guarantees, startMillrace } from '../harness/node.js';
import { parseScenarioContext, printMeasurement, runCountOf, type ScenarioContext } from '../harness/scenario.js';
import { interleave, perRun, ratiosPerRun } from '../harness/statistics.js';
import { type PersistentTool, runJava } from '../load/kafka/java.js';
import { perfConsume, perfProduce, startProducer, writePayloads } from '../load/kafka/perf-tools.js';
import { createTopic, deleteTopic } from '../load/kafka/topics.js';
import { type BrokerVariant, meterUntilFlushed, synced } from '../load/kafka/variant.js';
import { freePort, kafkaJars, startKafka } from '../peers/kafka.js';
import { isAvailable } from '../peers/outcome.js';
import { runTool } from '../peers/tool.js';

const scenario = 'kafka-secured';
const cases = ['produce 1 KiB', 'consume 1 KiB'];
const recordSize = 1024;
const partitions = 8;
const runSize = 2 ** 30;
const quickRunSize = 96 << 20;
const toolSecondsMax = 300;
const [user, password] = ['bench', 'bench-password'];

interface Run extends ResourceUsage {
  readonly megabytesPerSecond: number;
}

/** `broker.address` is a plain listener, on which the anonymous user is a super user and sets the benchmark up. */
interface Variant extends BrokerVariant<Run> {
  /** The listener that the measured clients use, and their settings for it. */
  readonly address: string;
  readonly configFile?: string;
  end(): Promise<unknown>;
}

interface Work {
  readonly directory: string;
  readonly jars: string;
  readonly producer: PersistentTool;
  readonly payloads: string;
  readonly count: number;
}

/** Writes a self-signed certificate, and a file with both it and its key. Returns an error message on failure. */
function writeCertificate(certificate: string, keyStore: string): string | undefined {
  const key = ['-newkey', 'ec', '-pkeyopt', 'ec_paramgen_curve:P-256', '-nodes', '-keyout', keyStore];
  const names = ['-subj', '/CN=bench', '-addext', 'subjectAltName=IP:127.0.0.1'];
  const failure = runTool('openssl', ['req', '-x509', ...key, ...names, '-out', certificate], { secondsMax: toolSecondsMax });
  if (failure === undefined) writeFileSync(keyStore, readFileSync(certificate), { flag: 'a' });
  return failure;
}

async function startVariants({ directory, cache }: ScenarioContext, certificate: string, keyStore: string) {
  const configFile = join(directory, 'client.properties');
  writeFileSync(configFile, clientProperties(certificate));
  const startNode = async (name: string, isSecured: boolean): Promise<Variant> => {
    const secured = `127.0.0.1:${await freePort()}`;
    const listeners = ['--kafka', `127.0.0.1:0,SASL_SSL://${secured}`, '--ssl-certificate-location', keyStore];
    const options = isSecured ? [...listeners, '--security-enable', '--super-users', 'User:ANONYMOUS'] : [];
    const { pid, kafka, end } = await startMillrace(join(directory, name), '--group-initial-rebalance-delay-ms', '0', ...options);
    const clients = isSecured ? { address: secured, configFile } : { address: kafka };
    return { name, broker: { pid, address: kafka }, configs: synced, runs: [], ...clients, end };
  };
  const securedPort = await freePort();
  const kafka = await startKafka(cache, join(directory, 'kafka'), kafkaProperties(keyStore), securedPort);
  if (!isAvailable(kafka)) throw new Error(kafka.unavailable);
  const address = `127.0.0.1:${securedPort}`;
  const peer: Variant = { name: 'kafka', broker: kafka.value, configs: {}, runs: [], address, configFile, end: kafka.value.end };
  return [await startNode('ours', true), await startNode('acls', true), await startNode('plain', false), peer] as const;
}

/** The cipher is fixed, because the brokers would choose different ones. */
const clientProperties = (certificate: string) => `security.protocol=SASL_SSL
sasl.mechanism=SCRAM-SHA-256
sasl.jaas.config=org.apache.kafka.common.security.scram.ScramLoginModule required username="${user}" password="${password}";
ssl.truststore.type=PEM
ssl.truststore.location=${certificate}
ssl.cipher.suites=TLS_AES_128_GCM_SHA256
`;

const kafkaProperties = (keyStore: string) => `ssl.keystore.type=PEM
ssl.keystore.location=${keyStore}
sasl.enabled.mechanisms=SCRAM-SHA-256
listener.name.sasl_ssl.scram-sha-256.sasl.jaas.config=org.apache.kafka.common.security.scram.ScramLoginModule required;
authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer
super.users=User:ANONYMOUS
`;

function runAdminTool(jars: string, { broker }: Variant, program: string, args: readonly string[]) {
  return runJava(jars, program, ['--bootstrap-server', broker.address, ...args], toolSecondsMax);
}

const addAcls = (jars: string, variant: Variant, args: readonly string[]) =>
  runAdminTool(jars, variant, 'org.apache.kafka.tools.AclCommand', ['--add', '--operation', 'All', ...args]);

async function addUser(jars: string, variant: Variant): Promise<void> {
  const credential = ['--add-config', `SCRAM-SHA-256=[password=${password}]`];
  await runAdminTool(jars, variant, 'kafka.admin.ConfigCommand', ['--alter', '--user', user, ...credential]);
  const resources = ['--resource-pattern-type', 'prefixed', '--topic', 'secured', '--group', 'perf'];
  await addAcls(jars, variant, ['--allow-principal', `User:${user}`, ...resources]);
}

const hundred = (option: string, prefix: string) => Array.from({ length: 100 }, (_, at) => [option, `${prefix}${at}`]).flat();

async function fill({ producer, count, payloads }: Work, { address, configFile }: Variant, topic: string) {
  const produced = await perfProduce(producer, { address, topic, count, payloads, configFile });
  return { ...produced, megabytesPerSecond: (produced.recordsPerSecond * recordSize) / 1e6 };
}

/** Every run has a fresh topic, so a consumer is its first reader. */
async function runOnce(work: Work, variant: Variant, topic: string, isProduce: boolean): Promise<Run> {
  const { directory, jars, count } = work;
  const { broker, configs, address, configFile } = variant;
  await createTopic(broker.address, { name: topic, partitions, configs });
  if (!isProduce) await fill(work, variant, topic);
  const { result, ...spent } = await meterUntilFlushed(broker.pid, directory, () =>
    isProduce ? fill(work, variant, topic) : perfConsume(jars, address, topic, count, configFile),
  );
  await deleteTopic(broker.address, topic);
  await untilFreed(() => freeSizeOf(directory));
  return { ...spent, client: result, megabytesPerSecond: result.megabytesPerSecond };
}

async function measure(context: ScenarioContext): Promise<void> {
  const { directory, isQuick } = context;
  const jars = kafkaJars(context.cache);
  const payloads = writePayloads(directory, recordSize);
  const [certificate, keyStore] = [join(directory, 'certificate.pem'), join(directory, 'key-store.pem')];
  const unavailable = isAvailable(jars) ? writeCertificate(certificate, keyStore) : jars.unavailable;
  if (unavailable !== undefined || !isAvailable(jars))
    return printMeasurement(scenario, context.case, { unavailable: unavailable ?? '' });
  const variants = await startVariants(context, certificate, keyStore);
  const [ours, acls, plain, kafka] = variants;
  for (const variant of [ours, acls, kafka]) await addUser(jars.value, variant);
  await addAcls(jars.value, acls, [...hundred('--allow-principal', 'User:other-'), ...hundred('--topic', 'other-')]);
  const count = (isQuick ? quickRunSize : runSize) / recordSize;
  const work = { directory, jars: jars.value, producer: await startProducer(jars.value), payloads, count };
  let topicsCount = 0;
  const run = (variant: Variant) => runOnce(work, variant, `secured-${topicsCount++}`, context.case.startsWith('produce'));
  // The JIT compilers of the brokers and the producer need a warm-up.
  await interleave(variants, isQuick ? 0 : 2, async (variant) => void (await run(variant)));
  await interleave(variants, runCountOf(context), async (variant) => void variant.runs.push(await run(variant)));
  work.producer.stop();
  const gigabytes = (count * recordSize) / 1e9;
  const cpu = (each: Run) => serverSeconds(each) / gigabytes;
  const rate = ({ megabytesPerSecond }: Run) => megabytesPerSecond;
  const numbersOf = ({ name, runs }: Variant) => ({
    [`${name}_mb_per_s`]: perRun(runs, rate),
    [`${name}_cpu_per_gb`]: perRun(runs, cpu),
    ...usageNumbers(name, runs, 'gb', () => gigabytes),
  });
  printMeasurement(scenario, context.case, {
    ack: guarantees.fsync,
    peer: `Apache Kafka: ${guarantees.buffered}`,
    runs: ours.runs.length,
    ...Object.assign({}, ...variants.map(numbersOf)),
    rate_ratio: ratiosPerRun(ours.runs, kafka.runs, rate),
    cpu_ratio: ratiosPerRun(ours.runs, kafka.runs, cpu),
    acls_cpu_ratio: ratiosPerRun(acls.runs, ours.runs, cpu),
    cpu_ratio_to_plain: ratiosPerRun(ours.runs, plain.runs, cpu),
  });
  await Promise.all(variants.map((variant) => variant.end()));
}

const context = parseScenarioContext();
if (!cases.includes(context.case)) throw new Error(`unknown case "${context.case}": expected one of ${cases.join(', ')}`);
await measure(context);
