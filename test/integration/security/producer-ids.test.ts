import { ok } from '@millrace/common/result';
import { BatchWriter } from '@millrace/protocol/records/batch-writer';
import { layout } from '@millrace/protocol/records/header';
import type { Principal } from '@millrace/protocol/security/principal';
import { expect, test } from 'vitest';
import { allocateProducerFor, kafkaOwnerOf, visitorCheckOf } from '../../../ts/gateway/authorization/visitor-writes.js';
import { noGrants } from '../../../ts/gateway/sockets/fast-path-grants.js';
import { secretNames } from '../../../ts/model/security/users.js';

const visitor = { name: 'User:alice', host: '::1', scope: [], visitor: {} };
const ports = {
  commands: { allocateProducer: async () => ok({ producerId: 7, producerEpoch: 0 }) },
  routing: { view: { security: { tables: { secrets: new Map([[secretNames.voucherKey, 'c2VjcmV0']]) } } } },
  produce: { recordWork: { rebuildForVisitor: ok }, clock: { rawWallMs: () => 0 } },
  quotaEnforcer: {
    recordsBucketOf: () => ({ capacity: 1, debtMs: 0, charge: () => 0, tokensOf: () => 0, tryTake: () => false }),
  },
} as never;

async function allocate(principal: Principal) {
  const allocated = await allocateProducerFor(ports, principal);
  return allocated.ok ? allocated.value.producerId : expect.fail();
}

function mayUse(principal: Principal, producerId: number) {
  const writer = new BatchWriter();
  writer.append(1, null, null, []);
  const batch = Buffer.from(writer.finish()).fill(0, layout.producerId, layout.recordsCount);
  batch.writeBigInt64BE(BigInt(producerId), layout.producerId);
  const check = visitorCheckOf(ports, { requester: { principal }, writableKeys: () => undefined } as never, noGrants);
  return check?.(batch, { partitions: [] } as never, 0).ok;
}

test('a producer ID from the Kafka port outlasts the renewal of a token without a subject', async () => {
  const id = await allocate(kafkaOwnerOf({ ...visitor, tokenId: 'old' }));
  expect(mayUse({ ...visitor, tokenId: 'new' }, id)).toBe(true);
});
