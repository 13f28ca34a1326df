import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { connect } from '@millrace/client';
import { fetch } from '@millrace/client/low-level';
import { systemClock } from '@millrace/common/clock';
import { sourceMechanisms } from '@millrace/protocol/admin/mirror';
import { afterAll, beforeAll, expect, onTestFinished, test, vi } from 'vitest';
import { SourceCluster } from '../../../ts/kafka-client/cluster.js';
import { TestAuthority } from '../../support/certificates.js';
import { commandsAt } from '../../support/cli/command.js';
import { newDirectory, removeDirectoriesAfterwards } from '../../support/directory.js';
import { eventually } from '../../support/mirror.js';
import { killAll, type RunningNode, startNode } from '../../support/node-process.mjs';
import { password, securityOptions, startSecuredNode } from '../../support/security/secured-node.js';
import { smallInternalTopics } from '../../support/transactions.js';

vi.setConfig({ testTimeout: 180_000 });
removeDirectoriesAfterwards();
afterAll(killAll);

const authority = new TestAuthority();
const sessionMs = 600_000;
let directory: string;
let source: RunningNode;

beforeAll(async () => {
  directory = await newDirectory();
  writeFileSync(join(directory, 'password'), password);
  const listener = ['--kafka', 'SASL_SSL://127.0.0.1:0', '--connections-max-reauth-ms', String(sessionMs)];
  source = await startNode(join(directory, 'data'), [
    ...listener,
    ...authority.writeFiles(directory),
    ...(await securityOptions()),
  ]);
});

async function clientOf(node: RunningNode, username: string) {
  const client = await connect(node.gateway, { auth: { username, password } });
  onTestFinished(() => client.destroy());
  return client;
}

const passwordMechanisms = sourceMechanisms.filter((name) => name === 'PLAIN' || name.startsWith('SCRAM'));

test.each(passwordMechanisms)('a connection logs in again with %s before its session ends', async (mechanism) => {
  let nowMs = 0;
  const sasl = { mechanism, username: 'bob', password };
  const settings = { bootstrap: [source.kafka], ssl: { ca: authority.ca }, sasl };
  const cluster = new SourceCluster(settings, { ...systemClock, monotonicMs: () => nowMs });
  onTestFinished(() => cluster.close());
  await cluster.metadata();
  nowMs += sessionMs * 0.9;
  await cluster.metadata();
  // A wrong password shows when the next login happens.
  sasl.password = 'wrong';
  await cluster.metadata();
  nowMs += sessionMs * 0.9;
  await expect(cluster.metadata()).rejects.toThrow(/^source broker/);
});

test('mirrors work between secured clusters with the documented ACLs, are audited, and never show the password', async () => {
  const node = await startSecuredNode(smallInternalTopics);
  const [atSource, admin, alice] = [
    await clientOf(source, 'admin'),
    await clientOf(node, 'admin'),
    await clientOf(node, 'alice'),
  ];
  const all = { principal: 'User:alice', resourceName: '*' };
  await atSource.admin.createAcls([
    { ...all, resourceType: 'topic', operation: 'read' },
    { ...all, resourceType: 'topic', operation: 'describe-configs' },
    { ...all, resourceType: 'group', operation: 'describe' },
    { principal: 'User:alice', resourceType: 'cluster', operation: 'describe' },
    { principal: 'User:alice', resourceType: 'cluster', operation: 'describe-configs' },
  ]);
  await admin.admin.createAcls([
    { ...all, resourceType: 'topic', operation: 'all' },
    { ...all, resourceType: 'transactional-id', operation: 'all' },
  ]);
  const denied = { code: expect.stringMatching(/authorization-failed$/) };
  await expect(alice.admin.createTopic('__mirror_positions')).rejects.toMatchObject(denied);
  await expect(alice.producer({ transactionalId: '__mirror/a/b/0' }).initTransactions()).rejects.toMatchObject(denied);
  const file = join(directory, 'password');
  const run = (...args: string[]) => commandsAt(node.gateway).out([...args, '--user', 'admin', '--password-file', file]);
  const login = ['--from', `SASL_SSL://${source.kafka}`, '--from-user', 'alice', '--from-password-file', file];
  await expect(run('mirror', 'create', 'plain', '--topics', '.*', '--from', source.kafka)).rejects.toThrow(/it expects TLS/);
  await expect(run('mirror', 'create', 'untrusted', '--topics', '.*', ...login)).rejects.toThrow(/certificate/);

  for (const mode of ['link', 'aggregate']) {
    await atSource.producer().send({ topic: mode, value: 'a' });
    await run('mirror', 'create', mode, '--mode', mode, '--topics', mode, ...login, '--from-ssl-ca', join(directory, 'ca.pem'));
    await eventually(async () =>
      expect([...(await fetch(alice, { topic: mode, partition: 0, offset: 0 })).records]).toHaveLength(1),
    );
  }
  await expect(alice.admin.deleteTopic('__mirror_positions')).rejects.toMatchObject(denied);
  await expect(alice.producer().send({ topic: '__mirror_positions', key: 'a', value: 'b' })).rejects.toMatchObject(denied);
  await atSource.admin.commitOffsets('billing', [{ topic: 'link', partition: 0, offset: 1 }]);
  await expect(run('mirror', 'status', 'link', '--check')).rejects.toThrow(/not safe to cut over to link: .*acls/);
  await run('mirror', 'promote', 'link', '--ignore', 'acls');
  expect((await admin.admin.fetchOffsets('billing')).get('link')?.get(0)?.offset).toBe(1);

  const audit = await eventually(async () => {
    const { batches } = await admin.admin.fetchBatches({ topic: '__audit_log', partition: 0, offset: 0 });
    const events = Buffer.from(batches).toString();
    expect(events).toMatch(/create-mirror.*promote-mirror/s);
    return events;
  });
  expect(
    [audit, await run('mirror', 'list', '--json'), await run('mirror', 'status', '--json'), ...node.log].join(),
  ).not.toContain(password);
  await expect(fetch(alice, { topic: '__mirrors', partition: 0, offset: 0 })).rejects.toMatchObject({
    code: 'topic-authorization-failed',
  });
});
