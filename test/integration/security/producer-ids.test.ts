import { ok } from '@millrace/common/result';
import { BatchWriter } from '@millrace/protocol/records/batch-writer';
import { layout } from '@millrace/protocol/records/header';
import type { Principal } from '@millrace/protocol/security/principal';
import { expect, test } from 'vitest';
import { allocateProducerFor, kafkaOwnerOf, visitorCheckOf } from '../../../ts/gateway/authorization/visitor-writes.js';
import { noGrants } from '../../../ts/gateway/sockets/fast-path-grants.js';
import { secretNames } from '../../../ts/model/security/users.js';

const visitor = { name: 'User:alice', host: '::1', scope: [], visitor: {} };
const portsAt = (metadataVersion: number) =>
  ({
    commands: { allocateProducer: async () => ok({ producerId: 7, producerEpoch: 0 }) },
    routing: { view: { metadataVersion, security: { tables: { secrets: new Map([[secretNames.voucherKey, 'c2VjcmV0']]) } } } },
    produce: { recordWork: { rebuildForVisitor: ok }, clock: { rawWallMs: () => 0 } },
  }) as never;

async function allocate(principal: Principal, metadataVersion: number) {
  const allocated = await allocateProducerFor(portsAt(metadataVersion), principal);
  return allocated.ok ? allocated.value.producerId : expect.fail();
}

function mayUse(principal: Principal, producerId: number) {
  const writer = new BatchWriter();
  writer.append(1, null, null, []);
  const batch = Buffer.from(writer.finish()).fill(0, layout.producerId, layout.recordsCount);
  batch.writeBigInt64BE(BigInt(producerId), layout.producerId);
  const check = visitorCheckOf(portsAt(11), { requester: { principal }, writableKeys: () => undefined } as never, noGrants);
  return check?.(batch, { partitions: [] } as never, 0).ok;
}

test('during an upgrade a visitor gets the producer ID that an older node would sign, and can use it afterwards', async () => {
  const ofOlderNode = 7135491161849863;
  expect(await allocate({ ...visitor, subject: 'ann' }, 8)).toBe(ofOlderNode);
  expect(['ann', 'bob'].map((subject) => mayUse({ ...visitor, subject }, ofOlderNode))).toEqual([true, false]);
});

test('a producer ID from the Kafka port outlasts the renewal of a token without a subject', async () => {
  const id = await allocate(kafkaOwnerOf({ ...visitor, tokenId: 'old' }), 11);
  expect(mayUse({ ...visitor, tokenId: 'new' }, id)).toBe(true);
});
