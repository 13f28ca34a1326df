import { produce } from '@millrace/protocol/kafka/schema/00-produce';
import { initProducerId, txnOffsetCommit } from '@millrace/protocol/kafka/schema/transactions';
import { stampBatch } from '@millrace/protocol/records/batch-writer';
import { crc32c } from '@millrace/protocol/records/crc32c';
import { attributeBits, layout } from '@millrace/protocol/records/header';
import { beforeAll, expect, test } from 'vitest';
import type { KafkaSocket } from '../../support/kafka/socket.js';
import type { RunningNode } from '../../support/node-process.mjs';
import { aclOf, errorsIn, setAcls, throwOnError } from '../../support/security/kafka-acls.js';
import { batchOf, commitOf, type NamedTopic, produceTo } from '../../support/security/kafka-cases.js';
import { createResources } from '../../support/security/kafka-resources.js';
import { connectAs } from '../../support/security/secured-node.js';
import { batchWith, errorNamesIn, logIn, userAuth } from '../../support/security/web-clients.js';
import { sharedSecuredNode } from '../../support/shared-nodes.js';

// A client that may write to a topic and has a transactional ID of its own tries to write in another client's open transaction.
// Producer IDs, epochs and sequences are no secret: every fetched batch shows them.

let node: RunningNode;
let admin: KafkaSocket;
let alice: KafkaSocket;
let topic: NamedTopic;

beforeAll(async () => {
  node = await sharedSecuredNode();
  [admin, alice] = await Promise.all([connectAs(node.kafka, 'admin'), connectAs(node.kafka, 'alice')]);
  ({ topic } = await createResources(admin, ''));
  await setAcls(admin, [
    aclOf('topic', topic.name, 'all'),
    aclOf('transactional-id', 'own', 'write'),
    aclOf('group', 'own', 'read'),
  ]);
  throwOnError(await alice.request(initProducerId, 4, { transactionalId: 'own', transactionTimeoutMs: 60_000 }));
});

/** Opens a transaction as the admin. Returns a function that builds its second batch. */
async function openTransaction(transactionalId: string) {
  const { producerId, producerEpoch } = throwOnError(
    await admin.request(initProducerId, 4, { transactionalId, transactionTimeoutMs: 60_000 }),
  );
  const batchAt = (baseSequence: number) =>
    batchOf('a', { producerId: BigInt(producerId), producerEpoch, baseSequence, attributes: attributeBits.transactional });
  throwOnError(await send(admin, transactionalId, batchAt(0)));
  return { producer: { producerId, producerEpoch }, nextBatch: () => batchAt(1) };
}

function send(client: KafkaSocket, transactionalId: string | null, records: Uint8Array) {
  const topicData = [{ ...topic, partitionData: [{ index: 0, records }] }];
  return client.request(produce, 12, { ...produceTo(topic), transactionalId, topicData });
}

test('a transactional batch without a transactional ID is rejected, also with a grant for the fast path', async () => {
  const { nextBatch } = await openTransaction('first');
  const web = await logIn(node.gateway, userAuth('alice'));
  for (let round = 0; round < 2; round++) {
    expect(errorsIn(await send(alice, null, nextBatch()))).toEqual(['TRANSACTIONAL_ID_AUTHORIZATION_FAILED']);
    expect(errorNamesIn(await web.produce(topic.name, nextBatch()))).toEqual(['transactional-id-authorization-failed']);
    throwOnError(await alice.request(produce, 12, produceTo(topic)));
    expect(errorNamesIn(await web.produce(topic.name, batchWith('a')))).toEqual([]);
  }
});

test('a batch cannot join the transaction of another transactional ID, even if TypeScript cannot parse its timestamps', async () => {
  const { producer, nextBatch } = await openTransaction('second');
  const odd = nextBatch();
  new DataView(odd.buffer).setBigInt64(layout.maxTimestamp, -(2n ** 60n));
  stampBatch(odd, crc32c, { ...producer, baseSequence: 1 });
  const web = await logIn(node.gateway, userAuth('alice'));
  for (const batch of [nextBatch(), odd]) {
    expect(errorsIn(await send(alice, 'own', batch))).toEqual(['INVALID_PRODUCER_ID_MAPPING']);
    const response = await web.request({ produce: { transactionalId: 'own', entries: [{ topic: topic.name, batch }] } });
    expect(errorNamesIn(response)).toEqual(['invalid-producer-id-mapping']);
  }
  // The owner's connection may be on a thread that has not seen the transaction.
  const owner = await logIn(node.gateway, userAuth('admin'));
  const entries = [{ topic: topic.name, batch: nextBatch() }];
  expect(errorNamesIn(await owner.request({ produce: { transactionalId: 'second', entries } }))).toEqual([]);
});

test('offsets cannot be committed in the transaction of another transactional ID', async () => {
  const { producer } = await openTransaction('third');
  const commit = (groupId: string, transactionalId: string) => ({ ...commitOf(groupId, topic), transactionalId, ...producer });
  throwOnError(await admin.request(txnOffsetCommit, 5, commit('theirs', 'third')));
  expect(errorsIn(await alice.request(txnOffsetCommit, 5, commit('own', 'own')))).toEqual(['INVALID_PRODUCER_ID_MAPPING']);
});
