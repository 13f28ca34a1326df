import { statSync, truncateSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { type KafkaBroker, startKafkaFromJars } from '../../bench/peers/kafka.js';
import { isAvailable } from '../../bench/peers/outcome.js';
import { newDirectory, removeDirectoriesAfterwards } from '../support/directory.js';
import { expectLostTail, startLoad } from '../support/load-faults.js';
import { installedJars } from './java.js';

// `millrace load` against Apache Kafka.

removeDirectoriesAfterwards();
let [broker, directory] = [] as unknown as [KafkaBroker, string];
beforeAll(async () => {
  directory = await newDirectory();
  const properties =
    'offsets.topic.num.partitions=1\ntransaction.state.log.num.partitions=1\nlog.retention.check.interval.ms=200\nlog.initial.task.delay.ms=0\nlog.cleaner.backoff.ms=200\n';
  const started = await startKafkaFromJars(await installedJars('kafka-server'), directory, properties);
  if (!isAvailable(started)) throw new Error(started.unavailable);
  broker = started.value;
});
afterAll(() => broker.end('SIGKILL'));

const start = (options: string) => startLoad(broker.address, `--kafka ${broker.address} ${options}`);

test('a consumer group receives every record of compressed transactions', async () => {
  const load = await start('--delivery group --consumers 3 --partitions 2 --transactions --compression lz4');
  expect(await load.result(0)).toMatchObject({ records: { delivered: 160 }, readBack: { found: 160 } });
});

test.each(['retention.ms=2000', 'retention.bytes=4000', 'cleanup.policy=compact --keys 3'])(
  'records that %s removes are not lost',
  async (options) => {
    const load = await start(`--subscriptions 0 --topic-config segment.ms=500 --topic-config ${options}`);
    expect((await load.result(0)).readBack?.expired).toBeGreaterThan(0);
  },
);

test('unsynced writes that a power failure takes are reported as lost', async () => {
  const load = await start('--durability buffered');
  const segment = join(directory, 'logs', `${load.topic}-0`, '00000000000000000000.log');
  const { size } = statSync(segment);
  await expectLostTail(load, async () => {
    await broker.end('SIGKILL');
    // The page cache survives the process, so the test drops the unsynced end of the segment itself.
    truncateSync(segment, size);
    broker = await broker.restart();
  });
});
