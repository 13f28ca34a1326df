// Runs one client library in its own process, with an idempotent acks=all producer at a fixed rate and, if requested,
// consumers. The three programs (sdk-workload.ts, Workload.java and workload.py) take a `Workload` as a JSON argument and
// print the lines of events.ts. A line on stdin stops the producer, and the end of stdin ends the process.

import { type ChildProcessWithoutNullStreams, spawn } from 'node:child_process';
import { once } from 'node:events';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { benchFolder } from '../../harness/bench-folder.js';
import { defaultEnvironment, killAtExit } from '../../harness/child-server.js';
import { installedJavaProgram, installedKafkaPython } from '../../peers/installed.js';

export type Library = 'sdk' | 'java' | 'librdkafka';

export interface Workload {
  /** Names the producer and the consumer in events. The group member is NAME-member. */
  readonly name: string;
  /** Gateway addresses for the SDK, and Kafka addresses for the other libraries. */
  readonly addresses: readonly string[];
  /** The producer writes to each of these in turn. */
  readonly partitions: readonly { readonly topic: string; readonly partition: number }[];
  /** Records per second. The producer waits while 10,000 are unacknowledged. */
  readonly rate: number;
  /** The process exits after this time, whatever happens to its parent. */
  readonly secondsMax: number;
  /** Record sizes, which the producer uses in turn. A record is its value, padded with spaces. */
  readonly sizes: readonly number[];
  /** Whether a consumer reads all partitions from the beginning. */
  readonly consumes: boolean;
  /** The consumer group to join. The member commits what it has read, and regularly leaves and joins again. */
  readonly group?: string;
  /** The library's own settings for TLS and logging in. */
  readonly login?: Readonly<Record<string, unknown>>;
  /** Settings of the Kafka libraries, on top of their defaults. */
  readonly producerConfig?: Readonly<Record<string, string>>;
  readonly consumerConfig?: Readonly<Record<string, string>>;
}

/** The command that runs each library's program. */
export type WorkloadPrograms = Readonly<Record<Library, readonly [string, ...string[]]>>;

const folder = join(benchFolder, 'load/cluster');
export const sdkWorkload = join(benchFolder, '../dist/bench/load/cluster/sdk-workload.js');

/** Downloads and compiles whatever the programs need, unless that has been done before. */
export async function installWorkloads(): Promise<WorkloadPrograms> {
  return {
    sdk: [process.execPath, sdkWorkload],
    java: await installedJavaProgram(join(folder, 'Workload.java')),
    librdkafka: [await installedKafkaPython(), '-B', join(folder, 'workload.py')],
  };
}

export interface WorkloadListener {
  onLine(line: string): void;
  /** Receives the library's own log. */
  onLog(text: string): void;
  /** Called if the process exits before `end`. */
  onExit(description: string): void;
}

export class WorkloadProcess {
  readonly #child: ChildProcessWithoutNullStreams;
  readonly #closed: Promise<unknown>;
  #isEnding = false;

  constructor([file, ...args]: WorkloadPrograms[Library], workload: Workload, listener: WorkloadListener) {
    this.#child = spawn(file, [...args, JSON.stringify(workload)], { env: defaultEnvironment() });
    killAtExit(this.#child);
    createInterface({ input: this.#child.stdout }).on('line', (line) => {
      // The last line of a killed process may be incomplete.
      if (!this.#isEnding) listener.onLine(line);
    });
    this.#child.stderr.setEncoding('utf8').on('data', listener.onLog);
    // A write fails only if the process has exited, which is reported below.
    this.#child.stdin.on('error', () => undefined);
    this.#closed = once(this.#child, 'close').then(([code, signal]) => {
      if (!this.#isEnding) listener.onExit(`client ${workload.name} exited with ${code ?? signal}`);
    });
  }

  /** Stops sending. The client prints `flushed` once its last record is acknowledged. */
  stopProducing(): void {
    this.#child.stdin.write('stop\n');
  }

  async end(): Promise<void> {
    this.#isEnding = true;
    this.#child.kill('SIGKILL');
    await this.#closed;
  }
}
