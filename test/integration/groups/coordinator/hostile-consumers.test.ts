import type { TopicId } from '@millrace/protocol/ids';
import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { typeOf } from '../../../../ts/coordinator/groups/machine/group.js';
import { encodeAssignment } from '../../../../ts/coordinator/groups/records/consumer-protocol.js';
import { LoggedGroup } from './logged-group.js';
import { encodeSubscription } from './model-classic.js';
import { keysOf } from './model-client.js';

const topicId = 'a'.repeat(32) as TopicId;
const claims = [{ topic: 'a', partitions: [0, 0, 1, -1, 2 ** 31 - 1] }];
const metadatas = [
  encodeSubscription(['a']),
  encodeSubscription(['a', 'a', ''], claims),
  encodeSubscription([]),
  Uint8Array.of(255),
];
const assignments = [encodeAssignment(claims), encodeAssignment([]), new Uint8Array(0), Uint8Array.of(0, 0, 127)];

/** Sends one request that follows no protocol. `choose` picks one of its arguments. */
function sendAny(server: LoggedGroup, choose: <T>(...values: T[]) => T): void {
  const { members, stored, generationId } = server.group;
  const ids = [...Array.from(members, ({ memberId }) => memberId), ...(stored.modern?.members.keys() ?? [])];
  const memberId = choose('', '', 'm', '€'.repeat(8_000), ...ids, ...ids);
  const known = stored.modern?.currentOf(memberId).memberEpoch ?? generationId;
  const epoch = choose(known, known, known, known - 1, 0, 0, -1, -2, 2 ** 31 - 1);
  const common = { memberId, instanceId: choose(undefined, undefined, 'i', 'j'), clientId: 'c', clientHost: '/h' };
  const rebalanceTimeoutMs = choose(0, 5_000, 2 ** 31 - 1);
  const topics = choose(['a'], ['a'], [], ['', 'a', 'a'], undefined);
  const owned = choose([], [], undefined, [{ topicId, partitions: [0, -1, 99] }]);
  const protocols = choose(['x'], ['x', 'y'], ['y', 'y'], ['']).map((name) => ({ name, metadata: choose(...metadatas) }));
  const join = { protocols, protocolType: 'consumer', sessionTimeoutMs: 6_000, canSkipAssignment: true, rebalanceTimeoutMs };
  const assigned = ids.map((id) => ({ memberId: id, assignment: choose(...assignments) }));
  const more = { regex: choose(undefined, '', '.*'), assignor: choose(undefined, 'range'), rebalanceTimeoutMs };
  const heartbeat = () => server.send('consumerHeartbeat', { ...common, memberEpoch: epoch, topics, owned, ...more });
  const classicJoin = () => server.send('join', { ...common, ...join, requiresKnownMemberId: choose(false, false, true) });
  choose<() => void>(
    heartbeat,
    heartbeat,
    heartbeat,
    classicJoin,
    classicJoin,
    () => server.send('sync', { ...common, generationId: epoch, assignments: assigned }),
    () => server.send('heartbeat', { ...common, generationId: epoch }),
    () => server.send('leave', { members: [common, common] }),
    () => server.send('awaitChange', { memberId, memberEpoch: epoch, waitMs: choose(-1, 1_000, 2 ** 53) }),
    () => server.send('overview', {}),
    () => server.advance(choose(1, 5_000, 50_000)),
    () => Object.assign(server, { crashAtCount: server.log.records.length + choose(1, 2, 3, 5, 8) }),
  )();
}

test('requests that follow no protocol break no assertion, write only readable records and get no partition assigned twice', async () => {
  const types = new Set<string>();
  const property = fc.property(fc.noBias(fc.iterator(fc.nat(1_000), { minLength: Number.POSITIVE_INFINITY })), (numbers) => {
    const server = new LoggedGroup();
    server.cluster.setTopic('a', 3, topicId);
    for (let count = 0; count < 150; count++) {
      sendAny(server, <T>(...values: T[]) => values[(numbers.next().value as number) % values.length] as T);
      types.add(typeOf(server.group));
      const { modern } = server.group.stored;
      const held = [...(modern?.members.keys() ?? [])]
        .flatMap((id) => [...(modern?.currentOf(id).assigned ?? []), ...(modern?.currentOf(id).revoking ?? [])])
        .flatMap(([id, epochs]) => keysOf([{ topicId: id, partitions: [...epochs.keys()] }]));
      server.check(new Set(held).size === held.length, `the members hold ${held}`);
    }
    server.checkReplay();
    expect(server.violations).toEqual([]);
  });
  await fc.assert(property, { numRuns: 40 });
  expect(types).toEqual(new Set(['classic', 'consumer']));
});
