import { listOffsets } from '@millrace/protocol/kafka/schema/02-list-offsets';
import type { Acl, ResourceType } from '@millrace/protocol/security/acl';
import { beforeAll, expect, test } from 'vitest';
import { connectWith } from '../../support/kafka/sasl.js';
import { KafkaSocket } from '../../support/kafka/socket.js';
import type { RunningNode } from '../../support/node-process.mjs';
import { onPath, type RequestPath } from '../../support/request-path.js';
import {
  aclOf,
  currentRowsScope,
  denialsIn,
  keyLimitedScope,
  readNeedOf,
  recordsNeedOf,
  setAcls,
  stateConfigs,
} from '../../support/security/kafka-acls.js';
import { type KafkaCase, kafkaCases, type Resources } from '../../support/security/kafka-cases.js';
import { createResources } from '../../support/security/kafka-resources.js';
import { connectAs, startSecuredNode } from '../../support/security/secured-node.js';
import { rest, tokenFor, userAuth } from '../../support/security/web-clients.js';

// Sends every version of every Kafka API as an anonymous, an unauthorized and an authorized client.

const errorByType: Partial<Record<ResourceType, string>> = {
  topic: 'TOPIC_AUTHORIZATION_FAILED',
  group: 'GROUP_AUTHORIZATION_FAILED',
  cluster: 'CLUSTER_AUTHORIZATION_FAILED',
  'transactional-id': 'TRANSACTIONAL_ID_AUTHORIZATION_FAILED',
};

const textOf = (response: unknown) => JSON.stringify(response);

/** Checks that a request was denied for lack of `need`, and revealed nothing. */
function expectDenied({ title, needs, lists, secret }: KafkaCase, need: Acl, version: number, response: unknown): void {
  const label = `${title} v${version} without ${need.operation} on ${need.resourceType}`;
  // Without write access to any topic, the error is about the cluster's permission that would also do.
  const error = errorByType[need.resourceName === '*' ? 'cluster' : need.resourceType];
  expect(denialsIn(response), label).toEqual(lists !== undefined && need === needs.at(-1) ? [] : [error]);
  for (const hidden of [lists, secret]) if (hidden !== undefined) expect(textOf(response), label).not.toContain(hidden);
}

/** Defines the tests, for a node that is started with these options. */
export function testKafkaMatrix(options: readonly string[], path: RequestPath = 'fast'): void {
  let node: RunningNode;
  let admin: KafkaSocket;
  let alice: KafkaSocket;
  let anonymous: KafkaSocket;
  let keyLimited: KafkaSocket;
  let resources: Resources;
  let cases: readonly KafkaCase[];

  beforeAll(async () => {
    const small = ['--offsets-topic-num-partitions', '2', '--transaction-state-log-num-partitions', '2'];
    node = await startSecuredNode([...options, ...small], undefined, onPath(path).env);
    const { kafka, listeners, url } = node;
    [admin, alice, anonymous] = await Promise.all([
      connectAs(kafka, 'admin'),
      connectAs(kafka, 'alice'),
      KafkaSocket.open(listeners[1] ?? ''),
    ]);
    const { token } = await tokenFor(url, userAuth('admin'), { subject: 'ann', scope: keyLimitedScope, allowKafka: true });
    keyLimited = await connectWith(kafka, { mechanism: 'OAUTHBEARER', secret: token });
    resources = await createResources(admin, '');
    cases = kafkaCases(resources);
  });

  /** Everything that a request of the cases could change, as the super user sees it. */
  async function state(): Promise<readonly unknown[]> {
    const reads = cases.filter(({ title }) =>
      /^(Describe(Configs|Share|Trans|TopicP)|List(Groups|Offsets)|OffsetFetch)/.test(title),
    );
    const responses: unknown[] = [];
    for (const { send, versions } of reads) responses.push(await send(admin, versions.at(-1) ?? 0));
    const topics = [{ name: resources.doomedTopics[0].name, partitions: [{ partitionIndex: 0, timestamp: -2 }] }];
    return [...responses, await admin.request(listOffsets, 1, { replicaId: -1, topics })];
  }

  test('a client without ACLs is denied everything and changes nothing, whether or not it has logged in', async () => {
    const before = await state();
    // These apply to another user, and to Alice from another host.
    const others = [{ principal: 'User:bob' }, { host: '192.0.2.1' }];
    const types = ['topic', 'group', 'transactional-id', 'cluster'] as const;
    await setAcls(
      admin,
      types.flatMap((type) => others.map((other) => aclOf(type, type === 'cluster' ? 'kafka-cluster' : '*', 'all', other))),
    );
    for (const each of cases) {
      const [need] = each.needs;
      if (need === undefined) continue;
      for (const version of each.versions)
        for (const socket of [anonymous, alice]) expectDenied(each, need, version, await each.send(socket, version));
    }
    expect(await state()).toEqual(before);
  });

  test('a client that lacks one of the permissions of a request is denied and changes nothing', async () => {
    const before = await state();
    for (const each of cases) {
      for (const need of each.needs) {
        // Every other operation on the resource is allowed, so a check of the wrong one fails the test.
        const allowed = each.needs.map((acl): Acl => ({ ...acl, operation: 'all' }));
        const denied: Acl[] = [{ ...need, permission: 'deny' }];
        if (each.api.name === 'WriteTxnMarkers') denied.push({ ...need, operation: 'cluster-action', permission: 'deny' });
        await setAcls(admin, [...allowed, ...denied]);
        for (const version of each.versions) expectDenied(each, need, version, await each.send(alice, version));
      }
    }
    expect(await state()).toEqual(before);
  });

  test("a super user's token that is limited to a key is denied every request for other records, and changes nothing", async () => {
    const before = await state();
    // These add no record: the first adds partitions to a transaction, and the second allocates a producer ID.
    for (const each of cases.filter(({ api }) => !['AddPartitionsToTxn', 'InitProducerId'].includes(api.name))) {
      const need = recordsNeedOf(each.needs);
      if (need === undefined) continue;
      for (const version of each.versions) expectDenied(each, need, version, await each.send(keyLimited, version));
    }
    expect(await state()).toEqual(before);
  });

  test('on a state topic, a visitor is denied every read, unless its token grants the past', async () => {
    const own = await createResources(admin, 'state-');
    const { name } = own.topic;
    await rest(node.url, userAuth('admin'), `PATCH /api/v1/topics/${name}/configs`, { set: stateConfigs });
    const visitorWith = async (fields: object) => {
      const request = { subject: 'ann', scope: currentRowsScope, allowKafka: true, ...fields };
      const { token } = await tokenFor(node.url, userAuth('admin'), request);
      return connectWith(node.kafka, { mechanism: 'OAUTHBEARER', secret: token });
    };
    const [visitor, historian] = [await visitorWith({}), await visitorWith({ historyTopics: [name] })];
    for (const each of kafkaCases(own)) {
      const need = readNeedOf(each.needs);
      if (need === undefined) continue;
      for (const version of each.versions) expectDenied(each, need, version, await each.send(visitor, version));
      expect(denialsIn(await each.send(historian, each.versions.at(-1) ?? 0)), each.title).toEqual([]);
    }
  });

  test('a client with exactly the permissions of a request is served', async () => {
    const before = await state();
    for (const { title, needs, versions, lists, send } of cases) {
      await setAcls(admin, needs);
      for (const version of versions) {
        const response = await send(alice, version);
        expect(denialsIn(response), `${title} v${version}`).toEqual([]);
        if (lists !== undefined) expect(textOf(response), `${title} v${version}`).toContain(lists);
      }
    }
    expect(await state()).not.toEqual(before);
  });
}
