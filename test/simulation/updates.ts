// Clients that update the keys of a state topic, beside plain writers on both protocols. At the end, the topic's log must have each
// acknowledged write once, directly after the value that it saw, and no rejected write.

import { setTimeout as sleep } from 'node:timers/promises';
import { type Client, type MillraceError, partitionForKey } from '@millrace/client';
import { KafkaDriver } from '../../ts/load/kafka-driver.js';
import { findLogViolations, StateHistory, stateConfigs } from '../support/state/history.js';
import { oneOf } from './plan.mjs';
import { Progress, patienceMs, type Workload, type WorkloadContext } from './workload.js';

const [topic, partitions, crowd] = ['state', 2, 'crowd'];
/** One key for each partition. */
const keys = ['a', 'd'];
/** A short request timeout makes a client resend what may have been stored. */
const [requestTimeoutMs, timeoutMs] = [4000, 240_000];

export async function startUpdates({
  plan,
  kafka,
  random,
  report,
  connect,
  isProducing,
  watch,
}: WorkloadContext): Promise<Workload> {
  const [history, progress] = [new StateHistory(topic), new Progress()];
  const direct = await connect({ clientId: 'direct updater', requestTimeoutMs });
  const proxied = await connect({ clientId: 'proxied updater', requestTimeoutMs, directConnections: false });
  await direct.admin.createTopic(topic, { partitions, configs: stateConfigs });
  let runningCount = 0;
  const repeat = async (pauseMsMax: number, work: () => Promise<unknown>) => {
    // All clients wake at multiples of 250 ms, so that their writes often meet.
    for (runningCount++; isProducing(); await sleep(250 - (performance.now() % 250))) {
      await work();
      await sleep(random.between(0, pauseMsMax));
    }
    runningCount--;
  };

  const startUpdater = (name: string, client: Client, key: string) => {
    const producer = client.producer({ deliveryTimeoutMs: timeoutMs, requestTimeoutMs });
    const update = (deletes: boolean) =>
      history.update(client, key, { timeoutMs, deletes, beforeWrite: () => sleep(random.pick([0, 0, 5, 200])) });
    const sendIf = async (deletes: boolean) => {
      const seen = await history.get(client, key);
      return seen === 'failed' ? undefined : history.sendIf(producer, key, seen, deletes && seen !== undefined);
    };
    const work = async () => {
      const startedMs = performance.now();
      const write = await (random.chance(0.7) ? update : sendIf)(random.chance(0.25));
      if (write?.outcome === 'ok' || write?.outcome === 'conflict') progress.complete(name, startedMs);
    };
    progress.expect(name);
    watch(name, repeat(800, work));
  };
  for (const key of keys) {
    startUpdater(`direct update of ${key}`, direct, key);
    startUpdater(`proxied update of ${key}`, proxied, key);
  }

  const producer = direct.producer({ deliveryTimeoutMs: patienceMs, requestTimeoutMs });
  const onFailure = (message: string) => report.onViolation('client-error', `the Kafka writer of ${topic}: ${message}`);
  const driver = new KafkaDriver(kafka, { onFailure, onNote: () => undefined });
  const writer = await driver.openWriter(topic, partitions);
  const writeWithSdk = (key: string) =>
    history.writePlain(
      key,
      random.chance(0.25),
      async (value, id) => (await producer.send({ topic, key, value, headers: { id } })).offset,
    );
  const writeWithKafka = (key: string) =>
    history.writePlain(key, false, (_, id) => {
      const batch = writer.newBatch(100);
      batch.append(Date.now(), Buffer.from(key), Buffer.from(id));
      return new Promise((resolve) => writer.send(partitionForKey(Buffer.from(key), partitions), batch, resolve));
    });
  for (const write of [writeWithSdk, writeWithKafka])
    watch(
      'plain writer',
      repeat(1500, () => write(oneOf(random, keys))),
    );

  // The smallest memory holds about 40 keys. Ten times as many push the updated ones out of it.
  if (plan.settings['latest-values-memory'] === '1KiB') {
    await direct.admin.createTopic(crowd, { partitions: 3, kind: 'state' });
    const writeCrowd = async () => {
      const some = Array.from({ length: 60 }, () => `${random.between(0, 400)}`);
      await Promise.all(some.map((key) => producer.send({ topic: crowd, key, value: key })));
      const [key = ''] = some;
      const found = await direct
        .get(crowd, key)
        .catch((error: MillraceError) => (error.retriable ? null : Promise.reject(error)));
      if (found === undefined) report.onViolation('wrong-value', `a lookup has no value for ${key} in ${crowd}`);
    };
    watch('writer of many keys', repeat(1500, writeCrowd));
  }

  const findUnfinished = async () => {
    if (runningCount > 0) return `${runningCount} writers of ${topic} have not finished`;
    for (const violation of findLogViolations(history.operations, await history.readLog(direct)))
      report.onViolation('wrong-update', violation);
    return undefined;
  };
  return { progress, topics: [topic], findUnfinished, counts: () => history.counts() };
}
