import { join } from 'node:path';
import { setTimeout } from 'node:timers/promises';
import { createAcls, describeAcls } from '@millrace/protocol/kafka/schema/acls';
import { type Acl, aclOperations } from '@millrace/protocol/security/acl';
import * as fc from 'fast-check';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { freePort, type KafkaBroker, startKafkaFromJars } from '../../bench/peers/kafka.js';
import { isAvailable } from '../../bench/peers/outcome.js';
import { newDirectory, removeDirectoriesAfterwards } from '../support/directory.js';
import { eventually } from '../support/kafka/cluster.js';
import { KafkaSocket } from '../support/kafka/socket.js';
import { killAll } from '../support/node-process.mjs';
import { testSeed as seed } from '../support/random-runs.js';
import { aclOf, addAcls, anyAcl, creationOf, denialsIn, errorsIn, fieldsIn, setAcls } from '../support/security/kafka-acls.js';
import { type KafkaCase, kafkaCases } from '../support/security/kafka-cases.js';
import { createResources } from '../support/security/kafka-resources.js';
import { connectAs, password, startSecuredNode } from '../support/security/secured-node.js';
import { installedJars } from './java.js';

// Gives Millrace and Apache Kafka the same random ACLs, and sends both the request of every API. They must return the same
// error codes, list the same resources and report the same authorized operations. A failure prints its
// seed, which TEST_SEED repeats. ACL_ROUNDS sets the number of ACL sets.

removeDirectoriesAfterwards();

const roundsCount = Number(process.env['ACL_ROUNDS'] ?? 40);

const responseTimeoutMs = 20_000;

interface Broker {
  readonly admin: KafkaSocket;
  readonly saslAddress: string;
}

let kafka: KafkaBroker;
let brokers: readonly Broker[];

beforeAll(async () => {
  const node = await startSecuredNode();
  const [plain, sasl, controller] = [await freePort(), await freePort(), await freePort()].map((port) => `127.0.0.1:${port}`);
  const listeners = `PLAINTEXT://${plain},SASL_PLAINTEXT://${sasl},CONTROLLER://${controller}`;
  const properties = `listeners=${listeners}
advertised.listeners=${listeners}
controller.quorum.bootstrap.servers=${controller}
listener.security.protocol.map=CONTROLLER:PLAINTEXT,PLAINTEXT:PLAINTEXT,SASL_PLAINTEXT:SASL_PLAINTEXT
sasl.enabled.mechanisms=PLAIN
listener.name.sasl_plaintext.plain.sasl.jaas.config=org.apache.kafka.common.security.plain.PlainLoginModule required user_alice="${password}";
authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer
super.users=User:ANONYMOUS
offsets.topic.num.partitions=1
transaction.state.log.num.partitions=1
share.coordinator.state.topic.num.partitions=1
share.coordinator.state.topic.replication.factor=1
share.coordinator.state.topic.min.isr=1
`;
  const started = await startKafkaFromJars(await installedJars('kafka-server'), join(await newDirectory(), 'kafka'), properties);
  if (!isAvailable(started)) throw new Error(started.unavailable);
  kafka = started.value;
  brokers = [
    { admin: await connectAs(node.kafka, 'admin'), saslAddress: node.kafka },
    { admin: await KafkaSocket.open(plain ?? ''), saslAddress: sasl ?? '' },
  ];
});
afterAll(async () => {
  killAll();
  await kafka?.end('SIGKILL');
});

/** ACLs about the resources of one round. A third of them name an operation that a request needs. */
function randomAcls(prefix: string, needs: readonly Acl[]): fc.Arbitrary<readonly Acl[]> {
  const acl = fc
    .record({
      need: fc.constantFrom(...needs),
      pattern: fc.constantFrom('literal', 'literal', 'wildcard', 'prefix', 'short-prefix', 'literal-prefix'),
      operation: fc.oneof(fc.constant(undefined), fc.constant('all' as const), fc.constantFrom(...aclOperations)),
      principal: fc.constantFrom('User:alice', 'User:alice', 'User:alice', 'User:*', 'User:bob'),
      host: fc.constantFrom('*', '*', '*', '127.0.0.1', '192.0.2.1'),
      permission: fc.constantFrom('allow', 'allow', 'allow', 'allow', 'deny'),
    })
    .map(({ need, pattern, operation = need.operation, ...rest }): Acl => {
      const { resourceType, resourceName: name } = need;
      const names = {
        literal: name,
        wildcard: '*',
        prefix: name,
        'short-prefix': name.slice(0, prefix.length + 1),
        'literal-prefix': prefix,
      };
      const patternType = pattern === 'prefix' || pattern === 'short-prefix' ? 'prefixed' : 'literal';
      return { ...rest, resourceType, operation, patternType, resourceName: resourceType === 'cluster' ? name : names[pattern] };
    });
  return fc.array(acl, { minLength: 5, maxLength: 50, size: 'max' });
}

async function listed({ admin }: Broker, filter: object): Promise<readonly string[]> {
  const { errorCode, resources } = await admin.request(describeAcls, 3, { ...anyAcl, ...filter });
  const lines = resources.flatMap(({ acls, ...pattern }) => acls.map((acl) => JSON.stringify({ ...pattern, ...acl })));
  return [`error ${errorCode}`, ...lines.sort()];
}

/** Kafka responds to a change of ACLs before its broker has applied it. It applies changes in order. */
async function install(broker: Broker, acls: readonly Acl[], marker: string): Promise<void> {
  await setAcls(broker.admin, acls);
  await addAcls(broker.admin, [aclOf('topic', marker, 'read', { principal: 'User:marker' })]);
  await eventually(async () => expect(await listed(broker, { resourceNameFilter: marker })).toHaveLength(2));
}

/** These may differ when they are allowed. */
const comparedByDenials: ReadonlySet<string> = new Set([
  // Kafka creates the topic or the share partition after it has responded.
  'Metadata (automatic creation)',
  'ShareAcknowledge',
  // Kafka rejects the request because it would reset the cluster's min.insync.replicas.
  'AlterConfigs (cluster)',
]);

function outcomeOf({ title, lists }: KafkaCase, response: unknown) {
  const errors = comparedByDenials.has(title) ? denialsIn(response) : errorsIn(response);
  // A listing also has resources that only one broker has, such as Kafka's topic for share state.
  if (lists !== undefined) return { errors, isListed: JSON.stringify(response).includes(lists) };
  return { errors, operations: fieldsIn(response, /authorizedOperations$/i) };
}

test('random ACLs allow and deny the same requests', async () => {
  const seen = { allowed: new Set<string>(), denied: new Set<string>() };
  const differences: string[] = [];
  for (let round = 0; round < roundsCount; round++) {
    const prefix = `r${round}-`;
    const cases = await Promise.all(brokers.map(async ({ admin }) => kafkaCases(await createResources(admin, prefix))));
    const needs = cases[0]?.flatMap(({ needs }) => needs) ?? [];
    const [[acls, pick] = [[], 0]] = await fc.sample(fc.noBias(fc.tuple(randomAcls(prefix, needs), fc.nat())), {
      seed: seed + round,
      numRuns: 1,
    });
    const [ours = [], theirs = []] = await Promise.all(
      brokers.map(async (broker, index) => {
        await install(broker, acls, `${prefix}marker`);
        const alice = await connectAs(broker.saslAddress, 'alice');
        const outcomes = [];
        for (const each of cases[index] ?? []) {
          const version = each.versions[pick % each.versions.length] ?? 0;
          const response = await Promise.race([
            each.send(alice, version),
            setTimeout(responseTimeoutMs, undefined, { ref: false }),
          ]);
          if (response === undefined)
            throw new Error(`broker ${index} did not respond to ${each.title} v${version}; seed ${seed}, round ${round}`);
          outcomes.push({
            title: each.title,
            version,
            outcome: outcomeOf(each, response),
            isDenied: denialsIn(response).length > 0,
          });
        }
        alice.close();
        return outcomes;
      }),
    );
    for (const [index, { title, version, outcome, isDenied }] of ours.entries()) {
      const [our, their] = [outcome, theirs[index]?.outcome].map((each) => JSON.stringify(each));
      if (our !== their) differences.push(`round ${round}, ${title} v${version}: ${our}, but Kafka: ${their}`);
      seen[isDenied ? 'denied' : 'allowed'].add(title);
    }
  }
  expect(differences, `seed ${seed}`).toEqual([]);
  // The comparison is worthless if nearly everything is allowed, or nearly nothing.
  expect(Math.min(seen.allowed.size, seen.denied.size), `seed ${seed}`).toBeGreaterThan(50);
}, 900_000);

test('filters select the same ACLs', async () => {
  const needs = ['a', 'ab', 'abc'].flatMap((name) => [aclOf('topic', name, 'read'), aclOf('group', name, 'describe')]);
  const [acls = []] = await fc.sample(fc.noBias(randomAcls('a', needs)), { seed, numRuns: 1 });
  await Promise.all(brokers.map((broker) => install(broker, acls, 'marker')));
  const filter = fc.record({
    resourceTypeFilter: fc.constantFrom(1, 1, 2, 3),
    resourceNameFilter: fc.constantFrom(null, 'a', 'ab', 'abcd', '*'),
    patternTypeFilter: fc.constantFrom(1, 2, 3, 4),
    principalFilter: fc.constantFrom(null, null, 'User:alice', 'User:*'),
    hostFilter: fc.constantFrom(null, null, '*', '127.0.0.1'),
    operation: fc.constantFrom(1, 1, 2, 3, 8),
    permissionType: fc.constantFrom(1, 1, 2, 3),
  });
  for (const each of await fc.sample(filter, { seed, numRuns: 300 })) {
    const [ours, theirs] = await Promise.all(brokers.map((broker) => listed(broker, each)));
    expect(ours, `seed ${seed}, ${JSON.stringify(each)}`).toEqual(theirs);
  }
});

test('the same ACLs are invalid', async () => {
  const valid = creationOf(aclOf('topic', 'valid', 'read'));
  const changes = [
    {},
    { resourceName: '' },
    { principal: 'alice' },
    { principal: 'Group:a' },
    { resourceType: 4 },
    { resourceType: 7 },
    { operation: 15 },
  ];
  const creations = changes.map((change) => ({ ...valid, ...change }));
  const [ours, theirs] = await Promise.all(brokers.map(({ admin }) => admin.request(createAcls, 3, { creations })));
  expect(ours?.results.map(errorsIn)).toEqual(theirs?.results.map(errorsIn));
});
