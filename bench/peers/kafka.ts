import { existsSync, mkdirSync, writeFileSync } from 'node:fs';
import { createServer } from 'node:net';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { type Server, startServer } from '../harness/child-server.js';
import { Cluster, planNodes } from '../harness/cluster.js';
import { jvmFlags } from '../load/kafka/java.js';
import { fetchJars } from './jars.js';
import { isAvailable, type Peer } from './outcome.js';
import { runTool } from './tool.js';

export interface KafkaBroker extends Server {
  readonly address: string;
  /** After the broker has exited, starts a new process on the same data directory. */
  restart(): Promise<KafkaBroker>;
}

// bench/peers/kafka/pom.xml pins the versions and checksums.txt the contents. The compiled file is in dist/bench/peers.
const folder = fileURLToPath(new URL('../../../bench/peers/kafka', import.meta.url));
/** An arbitrary cluster id: 16 bytes in base64. */
const clusterId = 'MkU3OEVBNTcwNTJENDM2Qg';
const toolSecondsMax = 60;
/** After a crash, Kafka re-reads all data that it does not know to be flushed. */
const readySecondsMax = 300;

/** Returns the directory with the jars of Kafka's broker and tools. */
export function kafkaJars(cache: string): Peer<string> {
  const jars = join(cache, 'kafka');
  // A full JDK is required, because kafka/RunAgain.java is compiled at launch.
  const failure = fetchJars(folder, jars) ?? runTool('javac', ['-version'], { secondsMax: toolSecondsMax });
  return failure === undefined ? { value: jars } : { unavailable: `no Kafka: ${failure}` };
}

/**
 * Starts a combined broker and controller with a 1 GiB heap. It acknowledges from the page cache. With `securedPort`, it
 * also has a SASL_SSL listener, which `moreProperties` must configure.
 */
export async function startKafka(
  cache: string,
  directory: string,
  moreProperties = '',
  securedPort?: number,
): Promise<Peer<KafkaBroker>> {
  const found = kafkaJars(cache);
  return isAvailable(found) ? startKafkaFromJars(found.value, directory, moreProperties, securedPort) : found;
}

/** The directories and memory of a broker that is fitted to its host. */
interface BrokerResources {
  readonly logDirs?: readonly string[];
  readonly heapGib?: number;
}

/** Starts a broker from jars that are already downloaded. */
export async function startKafkaFromJars(
  jars: string,
  directory: string,
  moreProperties = '',
  securedPort?: number,
  { logDirs = [join(directory, 'logs')], heapGib }: BrokerResources = {},
): Promise<Peer<KafkaBroker>> {
  const [port, controllerPort] = [await freePort(), await freePort()];
  const properties = `${propertiesOf(1, port, controllerPort, securedPort)}controller.quorum.bootstrap.servers=127.0.0.1:${controllerPort}
offsets.topic.replication.factor=1
transaction.state.log.replication.factor=1
transaction.state.log.min.isr=1
${moreProperties}`;
  const args = format(jars, directory, logDirs, properties, ['--standalone'], heapGib);
  return isAvailable(args) ? { value: await launch(args.value, `127.0.0.1:${port}`) } : args;
}

/**
 * Starts three combined brokers and controllers with `min.insync.replicas=2`. Timeouts keep their defaults. The first of a
 * node's `log.dirs` holds its metadata log.
 */
export async function startKafkaCluster(jars: string, directory: string): Promise<Cluster> {
  const nodes = await planNodes();
  const voters = nodes.map(({ nodeId, peerPort }) => `${nodeId}@127.0.0.1:${peerPort}`).join(',');
  const launchers = nodes.map(({ nodeId, kafkaPort, peerPort }) => {
    const properties = `${propertiesOf(nodeId, kafkaPort, peerPort)}controller.quorum.voters=${voters}\nmin.insync.replicas=2\n`;
    const prepare = () => {
      const home = join(directory, `node-${nodeId}`);
      const args = format(jars, home, [join(home, 'logs')], properties, ['--ignore-formatted']);
      if (!isAvailable(args)) throw new Error(args.unavailable);
      return args.value;
    };
    prepare();
    return () => launch(prepare(), `127.0.0.1:${kafkaPort}`);
  });
  return Cluster.start(nodes, launchers);
}

/** Writes a broker's settings, formats those of its `logDirs` that are empty, and returns the JVM arguments that start it. */
function format(
  jars: string,
  directory: string,
  logDirs: readonly string[],
  properties: string,
  options: readonly string[],
  heapGib?: number,
): Peer<readonly string[]> {
  mkdirSync(directory, { recursive: true });
  const file = join(directory, 'server.properties');
  writeFileSync(file, `${properties}log.dirs=${logDirs.join(',')}\n`);
  writeFileSync(join(directory, 'log4j2.properties'), logging);
  // Kafka's scripts read this variable too. The tests set it, because their brokers stop before the optimizing compiler pays off.
  const flags = process.env['KAFKA_JVM_PERFORMANCE_OPTS']?.split(' ') ?? jvmFlags;
  const java = [...flags, '-Xms1g', '-Xmx1g', '-cp', `${directory}:${jars}/*`];
  const args = [...java, 'kafka.tools.StorageTool', 'format', ...options, '-t', clusterId, '-c', file];
  const isFormatted = logDirs.every((logDir) => existsSync(join(logDir, 'meta.properties')));
  const failure = isFormatted ? undefined : runTool('java', args, { secondsMax: toolSecondsMax });
  // The last heap size counts. A large heap is touched at startup, or its page faults would be charged to the measured runs.
  const heap = heapGib === undefined ? [] : [`-Xms${heapGib}g`, `-Xmx${heapGib}g`, '-XX:+AlwaysPreTouch'];
  return failure === undefined ? { value: [...java, ...heap, 'kafka.Kafka', file] } : { unavailable: `no Kafka: ${failure}` };
}

async function launch(args: readonly string[], address: string): Promise<KafkaBroker> {
  const isReady = (line: string) => line.includes('Kafka Server started');
  const server = await startServer({ file: 'java', args, isReady, readySecondsMax });
  return { ...server, address, restart: () => launch(args, address) };
}

function propertiesOf(nodeId: number, port: number, controllerPort: number, securedPort?: number): string {
  const secured = securedPort === undefined ? '' : `,SASL_SSL://127.0.0.1:${securedPort}`;
  return `process.roles=broker,controller
node.id=${nodeId}
listeners=PLAINTEXT://127.0.0.1:${port},CONTROLLER://127.0.0.1:${controllerPort}${secured}
advertised.listeners=PLAINTEXT://127.0.0.1:${port},CONTROLLER://127.0.0.1:${controllerPort}${secured}
controller.listener.names=CONTROLLER
listener.security.protocol.map=CONTROLLER:PLAINTEXT,PLAINTEXT:PLAINTEXT,SASL_SSL:SASL_SSL
num.partitions=1
socket.listen.backlog.size=1024
group.initial.rebalance.delay.ms=0
log.segment.delete.delay.ms=500
`;
}

const logging = `rootLogger.level=info
rootLogger.appenderRef.console.ref=console
appender.console.type=Console
appender.console.name=console
appender.console.layout.type=PatternLayout
appender.console.layout.pattern=%m%n
`;

/** Finds a free port for a server that cannot pick one itself. */
export function freePort(): Promise<number> {
  return new Promise((resolve, reject) => {
    const server = createServer().on('error', reject);
    server.listen(0, '127.0.0.1', () => {
      const address = server.address();
      server.close(() => resolve(typeof address === 'object' && address !== null ? address.port : 0));
    });
  });
}
