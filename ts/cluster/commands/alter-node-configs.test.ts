import { expect, test } from 'vitest';
import { allNodes, dynamicValue } from '../../model/config/node-configs.js';
import { emptyImage } from '../metadata/image.js';
import { reduce } from '../metadata/reducer.js';
import { snapshotRecords } from '../metadata/snapshot.js';
import { alterClusterConfigs, alterNodeConfigs, type NodeConfigChange } from './alter-node-configs.js';
import { TestCluster } from './cluster.fixture.js';

/** Commits a change, and returns the error if it was rejected. */
function alter(cluster: TestCluster, nodeId: number, given: Partial<NodeConfigChange>): string | undefined {
  const change = { set: {}, reset: [], ...given };
  const decision =
    nodeId === allNodes ? alterClusterConfigs(cluster.image, change) : alterNodeConfigs(cluster.image, { ...change, nodeId });
  if (!decision.ok) return `${decision.error.error}: ${decision.error.message}`;
  cluster.commit(decision);
  return undefined;
}

test("a node's value overrides the one for all nodes until it is deleted, and a snapshot has both", () => {
  const cluster = new TestCluster(2);
  const limits = () => [1, 2].map((nodeId) => dynamicValue(cluster.image.nodeConfigs, nodeId, 'connections-max'));
  alter(cluster, 2, { set: { 'max.connections': '20' } });
  alter(cluster, allNodes, { set: { 'connections-max': ' 10 ' } });
  expect(limits()).toEqual(['10', '20']);
  const restored = reduce(emptyImage, snapshotRecords(cluster.image));
  expect(restored.ok && restored.value.after.nodeConfigs).toEqual(cluster.image.nodeConfigs);
  alter(cluster, 2, { reset: ['connections-max'] });
  expect(limits()).toEqual(['10', '10']);
  alter(cluster, allNodes, { resetsOthers: true });
  expect(cluster.image.nodeConfigs.size).toBe(0);
});

test('sizes are stored in bytes, and a limit can be lifted', () => {
  const cluster = new TestCluster(1);
  const set = {
    'log.scrub.io.max.bytes.per.second': '1MiB',
    'log.cleaner.io.max.bytes.per.second': 'unlimited',
    'remote.log.manager.copy.max.bytes.per.second': '9223372036854775807',
  };
  expect(alter(cluster, 1, { set })).toBeUndefined();
  expect(cluster.image.nodeConfigs.get(1)).toEqual({
    ...set,
    'log.scrub.io.max.bytes.per.second': '1048576',
    'log.cleaner.io.max.bytes.per.second': '1.7976931348623157E308',
  });
});

test.each<[number, Partial<NodeConfigChange>, string]>([
  [1, { set: { 'connections-max': '0' } }, 'must be between 1 and 1000000'],
  [1, { set: { 'connections-max': 'unlimited' } }, 'must be a number'],
  [1, { set: { 'log-level': 'debgu' } }, 'did you mean debug'],
  [1, { set: { 'log-levl': 'debug' } }, 'did you mean log-level'],
  [1, { set: { 'log-level': 'x'.repeat(100_000) } }, 'at most 8192 characters'],
  [1, { set: { constructor: '1' as never } }, 'Cannot update constructor'],
  [1, { set: { shards: '2' } }, 'restart the node'],
  [1, { reset: ['shards'] }, 'restart the node'],
  [1, { set: { 'log.retention.ms': '2' } }, 'set it for all nodes'],
  [1, { set: { 'connections-max': '5', 'max.connections': '6' } }, 'two different values'],
  [1, { append: { 'super.users': ['User:eve'] } }, 'append or subtract is not allowed'],
  [9, { set: { 'log-level': 'debug' } }, 'Node 9 is not registered'],
  [allNodes, { set: { 'log-level': 'debug', 'log.retention.ms': 'soon' } }, 'log.retention.ms'],
  [allNodes, { set: { 'log-level': 'loud', 'log.retention.ms': '5' } }, 'log-level'],
  [allNodes, { set: { 'super.users': 'admin' } }, 'write each as User:NAME'],
  [allNodes, { set: { 'super.users': ';' } }, 'at least one user'],
  [allNodes, { set: { 'super.users': 'User:admin;User:ANONYMOUS' }, superUser: 'User:admin' }, 'cannot contain User:ANONYMOUS'],
])('for node %i, the change %# is rejected as a whole', (nodeId, change, message) => {
  expect(alter(new TestCluster(1), nodeId, change)).toMatch(new RegExp(`^invalid-config: .*${message}`));
});

const securedCluster = () =>
  new TestCluster(2, () => ({ security: { superUsers: ['User:admin'], allowsEveryoneWithoutAcl: false } }));
const superUsers = (names: string, superUser?: string) => ({ set: { 'super.users': names }, superUser });

test('only a super user can set, replace or delete the super users', () => {
  const cluster = securedCluster();
  const denied = /^cluster-authorization-failed/;
  for (const nodeId of [allNodes, 1]) expect(alter(cluster, nodeId, superUsers('User:admin;User:eve'))).toMatch(denied);
  expect(alter(cluster, allNodes, superUsers('User:admin;User:ann', 'User:admin'))).toBeUndefined();
  expect(alter(cluster, allNodes, { reset: ['super.users'] })).toMatch(denied);
  expect(alter(cluster, allNodes, { reset: ['super.users'], resetsOthers: true })).toMatch(denied);
  const writtenBack = { 'log-level': 'warn', 'super.users': 'User:admin;User:ann' };
  expect(alter(cluster, allNodes, { set: writtenBack, resetsOthers: true })).toBeUndefined();
});

test.each([allNodes, 1])('for node %i, a legacy AlterConfigs that omits super.users keeps the value', (nodeId) => {
  const cluster = new TestCluster(1, () => ({
    security: { superUsers: ['User:admin', 'User:eve'], allowsEveryoneWithoutAcl: false },
  }));
  alter(cluster, nodeId, { set: { 'super.users': 'User:admin', 'connections-max': '5' }, superUser: 'User:admin' });
  for (const superUser of ['User:admin', undefined]) {
    expect(alter(cluster, nodeId, { set: { 'log-level': 'warn' }, resetsOthers: true, superUser })).toBeUndefined();
    expect(cluster.image.nodeConfigs.get(nodeId)).toEqual({ 'log-level': 'warn', 'super.users': 'User:admin' });
  }
});

test('a super user cannot remove itself, also not by deleting a value', () => {
  const cluster = securedCluster();
  const lockout = /would remove User:a\w+, who sent it/;
  for (const nodeId of [allNodes, 2]) expect(alter(cluster, nodeId, superUsers('User:ann', 'User:admin'))).toMatch(lockout);
  alter(cluster, allNodes, superUsers('User:admin;User:ann', 'User:admin'));
  alter(cluster, 2, superUsers('User:admin;User:ann', 'User:admin'));
  expect(alter(cluster, allNodes, { reset: ['super.users'], superUser: 'User:ann' })).toMatch(lockout);
  expect(alter(cluster, allNodes, superUsers('User:ann', 'User:ann'))).toBeUndefined();
  expect(alter(cluster, 2, { reset: ['super.users'], superUser: 'User:admin' })).toMatch(lockout);
  expect(alter(cluster, 2, { reset: ['super.users'], superUser: 'User:ann' })).toBeUndefined();
});

test('a node without security can delete the super users that were set at run time, but not set any', () => {
  const cluster = securedCluster();
  alter(cluster, allNodes, superUsers('User:admin;User:lost', 'User:admin'));
  expect(alter(cluster, allNodes, { ...superUsers('User:eve'), isUnsecured: true })).toMatch(/^security-disabled/);
  expect(alter(cluster, allNodes, { reset: ['super.users'], isUnsecured: true })).toBeUndefined();
});
