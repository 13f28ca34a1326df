import { spawn } from 'node:child_process';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { benchFolder } from '../harness/bench-folder.js';
import { killAtExit } from '../harness/child-server.js';
import { sleep } from '../harness/scenario.js';
import { fetchJars } from './jars.js';
import { freePort } from './kafka.js';
import type { Peer } from './outcome.js';

export interface ConnectWorker {
  readonly pid: number;
  /** The address of its REST API. */
  readonly url: string;
  end(): unknown;
}

/** Larger batches and queues than the defaults, short waits, and no extra headers. */
export const debeziumTuning = {
  'max.batch.size': '8192',
  'max.queue.size': '32768',
  'poll.interval.ms': '10',
  'extended.headers.enabled': 'false',
  'producer.override.batch.size': '524288',
  'producer.override.linger.ms': '20',
};

const startPollsMax = 600;

/** Starts a Kafka Connect worker with Debezium's PostgreSQL connector. It delivers at least once, which is its faster mode. */
export async function startDebezium(cache: string, directory: string, kafka: string): Promise<Peer<ConnectWorker>> {
  const jars = join(cache, 'debezium');
  const failure = fetchJars(join(benchFolder, '../test/conformance/debezium'), jars);
  if (failure !== undefined) return { unavailable: `no Debezium: ${failure}` };
  const url = `http://127.0.0.1:${await freePort()}`;
  const settings = [
    `bootstrap.servers=${kafka}`,
    `listeners=${url}`,
    'plugin.discovery=service_load',
    `offset.storage.file.filename=${join(directory, 'debezium-offsets')}`,
    ...['key', 'value'].flatMap((part) => [
      `${part}.converter=org.apache.kafka.connect.json.JsonConverter`,
      `${part}.converter.schemas.enable=false`,
    ]),
  ];
  const properties = join(directory, 'debezium.properties');
  writeFileSync(properties, settings.join('\n'));
  // The heap limits and the collector are those of Kafka's own start script.
  const jvm = ['-Xms256m', '-Xmx2g', '-XX:+UseG1GC', '-cp', `${jars}/*`];
  const child = spawn('java', [...jvm, 'org.apache.kafka.connect.cli.ConnectStandalone', properties], { stdio: 'ignore' });
  killAtExit(child);
  for (let polls = 0; polls < startPollsMax && child.pid !== undefined && child.exitCode === null; polls++) {
    const response = await fetch(`${url}/health`).catch(() => undefined);
    if (response?.ok) return { value: { pid: child.pid, url, end: () => child.kill('SIGKILL') } };
    await sleep(200);
  }
  throw new Error(`Kafka Connect did not start with ${properties}`);
}
