import * as sdk from '@millrace/client';
import { sleep } from '../../harness/scenario.js';
import { until } from './until.js';

export interface Rebalances {
  /** Also the group ID. */
  readonly topic: string;
  readonly partitions: number;
  readonly joins: number;
  /** Each partition gets one record per interval. */
  readonly intervalMs: number;
}

const stepSecondsMax = 30;

/**
 * One member reads all partitions. A second joins, through each node in turn and on an open connection, and leaves after its
 * first record. Returns the time from each join to that record, in milliseconds.
 */
export async function timeSdkJoins(gateways: readonly string[], load: Rebalances): Promise<readonly number[]> {
  const { topic, partitions, joins, intervalMs } = load;
  const options = { group: topic, topics: [topic] };
  const home = await sdk.connect(gateways.join(','));
  const visitors = await Promise.all(gateways.map((gateway) => sdk.connect(gateway)));
  const failures: unknown[] = [];
  const onFailure = (error: unknown) => void failures.push(error);
  const producer = home.producer();
  const producing = setInterval(() => {
    for (let partition = 0; partition < partitions; partition++)
      producer.send({ topic, partition, value: 'x'.repeat(100) }).catch(onFailure);
  }, intervalMs);
  const resident = home.consumer(options);
  resident.run({ eachMessage: async () => undefined }).catch(onFailure);
  const timesMs: number[] = [];
  try {
    while (timesMs.length < joins) {
      for (const visitor of visitors.slice(0, joins - timesMs.length)) {
        const obstacle = await until(stepSecondsMax, async () =>
          resident.assignment().length === partitions ? undefined : 'the first member did not get all partitions back',
        );
        if (obstacle !== undefined || failures.length > 0) throw new Error(obstacle ?? String(failures[0]));
        await sleep(10 * intervalMs);
        const startMs = performance.now();
        const newcomer = visitor.consumer({ ...options, signal: AbortSignal.timeout(stepSecondsMax * 1000) });
        const records = newcomer[Symbol.asyncIterator]();
        const { done } = await records.next();
        if (done === true) throw new Error(`a new member got no record within ${stepSecondsMax} s`);
        timesMs.push(performance.now() - startMs);
        // Otherwise `close` would wait for the record to be processed.
        await records.return?.();
        await newcomer.close();
      }
    }
    return timesMs;
  } finally {
    clearInterval(producing);
    await Promise.all([home, ...visitors].map((client) => client.close()));
  }
}
