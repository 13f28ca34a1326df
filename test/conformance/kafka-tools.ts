import { type ChildProcessWithoutNullStreams, spawn } from 'node:child_process';
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { expect } from 'vitest';
import { installed } from '../../bench/peers/installed.js';
import { newDirectory } from '../support/directory.js';
import { installedJars, quickJava } from './java.js';
import { type ProcessResult, runToExit } from './kafka-clients.js';

// Runs Kafka's command-line tools. Each call starts its own JVM, as Kafka's scripts do.

const toolSecondsMax = 80;
const running = new Set<ChildProcessWithoutNullStreams>();

const tools = 'org.apache.kafka.tools';
/** The main class of each script in Kafka's distribution. */
const mainClasses = {
  'client-compatibility-test': `${tools}.ClientCompatibilityTest`,
  'kafka-acls': `${tools}.AclCommand`,
  'kafka-broker-api-versions': `${tools}.BrokerApiVersionsCommand`,
  'kafka-cluster': `${tools}.ClusterTool`,
  'kafka-client-metrics': `${tools}.ClientMetricsCommand`,
  'kafka-configs': `${tools}.ConfigCommand`,
  'kafka-console-consumer': `${tools}.consumer.ConsoleConsumer`,
  'kafka-console-producer': `${tools}.ConsoleProducer`,
  'kafka-console-share-consumer': `${tools}.consumer.ConsoleShareConsumer`,
  'kafka-consumer-groups': `${tools}.consumer.group.ConsumerGroupCommand`,
  'kafka-consumer-perf-test': `${tools}.ConsumerPerformance`,
  'kafka-delegation-tokens': `${tools}.DelegationTokenCommand`,
  'kafka-delete-records': `${tools}.DeleteRecordsCommand`,
  'kafka-dump-log': `${tools}.DumpLogSegments`,
  'kafka-e2e-latency': `${tools}.EndToEndLatency`,
  'kafka-features': `${tools}.FeatureCommand`,
  'kafka-get-offsets': `${tools}.GetOffsetShell`,
  'kafka-groups': `${tools}.GroupsCommand`,
  'kafka-leader-election': `${tools}.LeaderElectionCommand`,
  'kafka-log-dirs': `${tools}.LogDirsCommand`,
  'kafka-metadata-quorum': `${tools}.MetadataQuorumCommand`,
  'kafka-producer-perf-test': `${tools}.ProducerPerformance`,
  'kafka-reassign-partitions': `${tools}.reassign.ReassignPartitionsCommand`,
  'kafka-replica-verification': `${tools}.ReplicaVerificationTool`,
  'kafka-share-groups': `${tools}.consumer.group.ShareGroupCommand`,
  'kafka-streams-application-reset': `${tools}.StreamsResetter`,
  'kafka-streams-groups': `${tools}.streams.StreamsGroupCommand`,
  'kafka-topics': `${tools}.TopicCommand`,
  'kafka-transactions': `${tools}.TransactionsCommand`,
  'kafka-verifiable-consumer': `${tools}.VerifiableConsumer`,
  'kafka-verifiable-producer': `${tools}.VerifiableProducer`,
  'transactional-message-copier': `${tools}.TransactionalMessageCopier`,
} as const;

export type KafkaTool = keyof typeof mainClasses;

export async function spawnKafkaTool(
  tool: KafkaTool,
  kafka: string,
  args: readonly string[],
): Promise<ChildProcessWithoutNullStreams> {
  const jars = join(await installedJars('kafka-tools'), '*');
  const javaArgs = [
    `-XX:SharedArchiveFile=${await classArchiveOf(jars)}`,
    '-Xlog:disable',
    '-cp',
    jars,
    mainClasses[tool],
    ...withBrokerArgs(tool, kafka, args),
  ];
  const child = spawn('java', [...quickJava, ...javaArgs], { timeout: toolSecondsMax * 1000, killSignal: 'SIGKILL' });
  running.add(child);
  return child.on('close', () => running.delete(child));
}

/**
 * Returns an archive of the classes that Kafka's admin client loads, which saves each call about a fifth of its CPU. It comes
 * from a call that finds no broker. A JVM ignores the archive of another version.
 */
async function classArchiveOf(jars: string): Promise<string> {
  const pin = fileURLToPath(new URL('kafka-tools/checksums.txt', import.meta.url));
  const home = await installed('kafka-tools-archive', [pin], async (draft) => {
    await writeFile(join(draft, 'properties'), 'request.timeout.ms=500\ndefault.api.timeout.ms=500');
    const call = [mainClasses['kafka-topics'], '--list', '--bootstrap-server', '127.0.0.1:1', '--command-config', 'properties'];
    await runToExit(spawn('java', [...quickJava, '-XX:ArchiveClassesAtExit=classes.jsa', '-cp', jars, ...call], { cwd: draft }));
  });
  return join(home, 'classes.jsa');
}

/** Adds the broker address, which each tool takes in its own way. */
function withBrokerArgs(tool: KafkaTool, kafka: string, args: readonly string[]): readonly string[] {
  if (tool === 'kafka-dump-log') return args;
  if (tool === 'kafka-replica-verification' || tool === 'transactional-message-copier') return ['--broker-list', kafka, ...args];
  const server = ['--bootstrap-server', kafka];
  return tool === 'kafka-cluster' ? [...args, ...server] : [...server, ...args];
}

/** Kills the tools that a failed test left running, for use in `afterAll`. */
export function killKafkaTools(): void {
  for (const child of running) child.kill('SIGKILL');
}

/** Runs the tools against one node. */
export class KafkaTools {
  readonly #kafka: string;

  constructor(kafka: string) {
    this.#kafka = kafka;
  }

  async run(tool: KafkaTool, args: readonly string[], input?: string): Promise<ProcessResult> {
    return runToExit(await spawnKafkaTool(tool, this.#kafka, args), input);
  }

  /** Runs a tool that must succeed, and returns its stdout. */
  async expectSuccess(tool: KafkaTool, args: readonly string[], input?: string): Promise<string> {
    const { code, out, errors } = await this.run(tool, args, input);
    if (code !== 0) throw new Error(`${tool} ${args.join(' ')} exited with ${code}:\n${out}\n${errors}`);
    return out;
  }

  /** Runs a tool that must exit with code 1, and returns all its output. */
  async expectFailure(tool: KafkaTool, args: readonly string[]): Promise<string> {
    const { code, out, errors } = await this.run(tool, args);
    expect(code).toBe(1);
    return out + errors;
  }
}

/** Writes the text to a temporary file, for options that take a path. */
export async function writeTempFile(text: string): Promise<string> {
  const path = join(await newDirectory(), 'file');
  await writeFile(path, text);
  return path;
}
