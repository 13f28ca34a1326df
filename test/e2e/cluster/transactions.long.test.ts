import { writeTxnMarkers } from '@millrace/protocol/kafka/schema/transactions';
import { afterAll, expect, test } from 'vitest';
import { removeDirectoriesAfterwards } from '../../support/directory.js';
import { eventually, KafkaCluster } from '../../support/kafka/cluster.js';
import { errorName, RawProducer, readCommitted } from '../../support/kafka/transactions.js';
import { killAll } from '../../support/node-process.mjs';

removeDirectoriesAfterwards();
afterAll(killAll);

test('without a coordinator, writes fail retriably and keep their order, and a hanging transaction can be aborted', async () => {
  const cluster = await KafkaCluster.start([
    ...['--transaction-state-log-num-partitions', '1'],
    ...['--transaction-state-log-replication-factor', '1'],
  ]);
  const stuck = await RawProducer.start(cluster, 'stuck', 'KIP-890');
  const waiting = await RawProducer.start(cluster, 'waiting', 'KIP-890', 900_000);
  const coordinator = await stuck.coordinator();
  const leader = (coordinator % 3) + 1;
  const [hanging, ordered] = [
    { name: 'hanging', leader },
    { name: 'ordered', leader },
  ];
  for (const { name } of [hanging, ordered]) await cluster.createTopic(name, [leader]);
  await stuck.write(1, hanging);
  await cluster.kill(coordinator);

  const [first, second] = [waiting.batchFor(ordered, 1), waiting.batchFor(ordered, 2)];
  const markers = [
    { ...stuck.identity, transactionResult: false, topics: [{ name: hanging.name, partitionIndexes: [0] }], coordinatorEpoch: 0 },
  ];
  const [rejected, aborted] = await Promise.all([
    waiting.sendOnce(ordered, first),
    cluster.request(leader, writeTxnMarkers, { markers }),
  ]);
  expect(errorName(rejected)).toBe('NOT_ENOUGH_REPLICAS');
  expect(aborted.markers[0]?.topics[0]?.partitions[0]?.errorCode).toBe(0);
  expect(await readCommitted(cluster, hanging)).toEqual({ values: [], isHeldBack: false });

  await cluster.restart(coordinator);
  await waiting.untilState('Empty');
  expect(errorName(await waiting.sendOnce(ordered, second))).toBe('NOT_ENOUGH_REPLICAS');
  expect(await Promise.all([first, second].map((batch) => waiting.sendOnce(ordered, batch)))).toEqual([0, 0]);
  expect(await waiting.end('commit')).toBe('NONE');
  await eventually(async () => expect(await readCommitted(cluster, ordered)).toEqual({ values: [1, 2], isHeldBack: false }));
});
