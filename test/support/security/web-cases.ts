// What each WebSocket request and HTTP route needs, written independently of the gateway's own rules.

import { adminOperations } from '@millrace/protocol/admin/operations/index';
import { topicIdBytes } from '@millrace/protocol/ids';
import type { ClientMessage } from '@millrace/protocol/proto/generated/messages';
import type { Draft } from '@millrace/protocol/proto/messages';
import type { Acl, AclOperation } from '@millrace/protocol/security/acl';
import { adminMessage } from '../gateway/admin-message.js';
import { aclOf } from './kafka-acls.js';
import type { Resources } from './kafka-cases.js';
import { batchWith } from './web-clients.js';

export interface WebCase {
  /** A WebSocket message, or an HTTP method and path. */
  readonly request: Draft<ClientMessage> | string;
  readonly json?: object;
  readonly needs: readonly Acl[];
  /** Text that the response contains only with the last of `needs`. Without that one, the request succeeds all the same. */
  readonly lists?: string;
  /** Set if `needs` does not suffice, because no ACL can allow the request. */
  readonly isForSuperUsers?: true;
  /** Set if a token that is limited to keys gets its own records, and no error. */
  readonly isNarrowedToKeys?: true;
}

const onTopic = (name: string, operation: AclOperation) => aclOf('topic', name, operation);
const onGroup = (name: string, operation: AclOperation) => aclOf('group', name, operation);
const onCluster = (operation: AclOperation) => aclOf('cluster', 'kafka-cluster', operation);

const needing = (request: WebCase['request'], ...needs: readonly Acl[]): WebCase => ({ request, needs });
const posting = (request: string, json: object, ...needs: readonly Acl[]): WebCase => ({ request, json, needs });
const listing = (request: WebCase['request'], lists: string, ...needs: readonly Acl[]): WebCase => ({ request, lists, needs });

const backupRequests = Object.entries({
  GET: ['pending-commits', 'retention-defaults', 'metadata', 'restores/id', 'jobs/id'],
  PUT: ['schedule', 'schemas-topic', 'restores/id'],
  POST: ['schedule/run', 'users', 'groups', 'create', 'list', 'verify', 'restore', 'prune'],
  DELETE: ['schedule', 'restores/id', 'jobs/id'],
}).flatMap(([method, paths]) => paths.map((path) => `${method} /api/v1/backups/${path}`));

export const publicRoutes = ['GET /healthz', 'GET /readyz', 'GET /openapi.json', 'GET /api/v1/identity'];

export function webSocketCases(resources: Resources): readonly WebCase[] {
  const { group: groupId, consumerGroup, shareGroup, transactionalId, newTopics } = resources;
  const { name: topic, topicId } = resources.topic;
  const [read, write, describe] = [onTopic(topic, 'read'), onTopic(topic, 'write'), onTopic(topic, 'describe')];
  const transact = aclOf('transactional-id', transactionalId, 'write');
  const entriesFor = (name: string) => [{ topic: name, partition: 0, batch: batchWith('a') }];
  const offsets = [{ topic, partition: 0, position: { offset: 1 } }];
  const key = Buffer.from('other');
  const producer = { producerId: 1 << 30 };
  const member = { groupId: consumerGroup, memberId: 'member' };
  const worker = { groupId: shareGroup, memberId: 'worker' };
  const [written, looked] = [`${newTopics[1]}-written`, `${newTopics[1]}-looked-up`];
  return [
    needing({ ping: {} }),
    needing({ refreshLogin: { token: 'invalid' } }),
    needing({ produce: { entries: entriesFor(topic) } }, write),
    needing({ produce: { entries: entriesFor(topic), transactionalId } }, transact, write),
    needing({ produce: { entries: entriesFor(written) } }, onTopic(written, 'write'), onTopic(written, 'create')),
    needing({ allocateProducer: {} }, onCluster('idempotent-write')),
    { ...needing({ subscribe: { subscriptionId: 1, topic } }, read), isNarrowedToKeys: true },
    needing({ subscribe: { subscriptionId: 2, topic, filter: { keys: { keys: [key] } } } }, read),
    { ...needing({ openTable: { subscriptionId: 3, topic } }, read), isNarrowedToKeys: true },
    needing({ openTable: { subscriptionId: 4, topic, keys: { keys: [key] } } }, read),
    needing({ syncTable: { subscriptionId: 3 } }),
    needing({ getRecord: { topic, key } }, read),
    needing({ getRecord: { topic, key, turnMs: 1 } }, write, read),
    needing({ writeRecord: { topic, key } }, write, read),
    { ...needing({ history: { topic, limit: 1 } }, read), isNarrowedToKeys: true },
    needing({ history: { topic, limit: 1, filter: { keys: { keys: [key] } } } }, read),
    needing({ unsubscribe: { subscriptionId: 1 } }),
    needing({ fetch: { topic } }, read),
    needing({ listOffsets: { topic } }, describe),
    needing({ deleteRecords: { topic } }, onTopic(topic, 'delete')),
    needing({ importBatches: { topic } }, onCluster('alter'), onTopic(topic, 'write')),
    needing({ listOpenTransactions: { topic } }, read),
    needing({ metadata: { topics: [topic] } }, describe),
    needing({ metadata: { topics: [looked], createMissing: true } }, onTopic(looked, 'describe'), onTopic(looked, 'create')),
    listing({ metadata: {} }, topic, describe),
    needing({ createTopic: { name: newTopics[0] } }, onTopic(newTopics[0], 'create')),
    listing({ describeTopic: { name: topic } }, 'retention.ms', describe, onTopic(topic, 'describe-configs')),
    needing({ initTransactions: { transactionalId, timeoutMs: 10_000 } }, transact),
    needing({ sendOffsets: { transactionalId, producer, groupId, offsets } }, transact, onGroup(groupId, 'read'), read),
    needing({ endTransaction: { transactionalId, producer } }, transact),
    needing({ fetchOffsets: { groupId, topics: [{ topic }] } }, onGroup(groupId, 'describe'), describe),
    listing({ fetchOffsets: { groupId } }, topic, onGroup(groupId, 'describe'), describe),
    needing({ joinGroup: { ...member, topics: [topic] } }, onGroup(consumerGroup, 'read'), describe),
    needing({ groupHeartbeat: { memberId: 'non-member' } }),
    needing({ leaveGroup: { ...member, memberId: 'non-member' } }, onGroup(consumerGroup, 'read')),
    needing({ commitOffsets: { groupId, offsets } }, onGroup(groupId, 'read'), read),
    needing(
      { commitProgress: { groupId, serverId: 's', topic, topicId: topicIdBytes(topicId) } },
      onGroup(groupId, 'read'),
      read,
    ),
    needing({ findServer: { topic } }, describe),
    needing({ joinQueue: { ...worker, topics: [topic] } }, onGroup(shareGroup, 'read'), read),
    needing({ acquire: { memberId: 'non-member' } }),
    needing(
      { acknowledge: { ...worker, ranges: [{ topicId: topicIdBytes(topicId), type: 1 }] } },
      onGroup(shareGroup, 'read'),
      read,
    ),
    needing(
      { queueHeartbeat: { ...worker, partitions: [{ memberId: 'm', topicId: topicIdBytes(topicId) }] } },
      onGroup(shareGroup, 'read'),
      read,
    ),
    needing({ leaveQueue: worker }, onGroup(shareGroup, 'read')),
    ...httpCases(resources).flatMap(asAdminMessage),
  ];
}

/** The same case on a WebSocket, if its route is that of an admin operation. */
function asAdminMessage({ request, json, ...needs }: WebCase): readonly WebCase[] {
  const [target = '', query] = String(request).split('?');
  const parsed = (text: string) => (/^(\d+|true)$/.test(text) ? JSON.parse(text) : text);
  return Object.entries(adminOperations).flatMap(([name, { route }]) => {
    const match = new RegExp(`^${route.replace(/{(\w+)}/g, '(?<$1>[^/]+)')}$`).exec(target);
    if (match === null) return [];
    const parameters = [...Object.entries(match.groups ?? {}), ...new URLSearchParams(query)];
    const fields = Object.fromEntries(parameters.map(([field, text]) => [field, parsed(text)]));
    return { ...needs, request: adminMessage(name, { ...fields, ...json }) };
  });
}

export const firstSchema = { schema: '"int"', guid: '5810b015-8ec4-f806-9984-0d56f2a18e5e' };

/** The registry must have only `firstSchema`, under the topic's subject for values. */
function registryCases(topic: string): readonly WebCase[] {
  const [describe, subject] = [onTopic(topic, 'describe'), `${topic}-value`];
  const path = `/registry/subjects/${subject}`;
  const schema = { schema: '"long"' };
  const open = ['', '/schemas/types', '/time', '/contexts', '/config', '/mode', `/associations/resources/-/${topic}`];
  const byId = ['ids/1', 'ids/1/schema', 'ids/1/versions', 'ids/1/subjects', `guids/${firstSchema.guid}`];
  const bySubject = ['versions', 'versions/1', 'versions/latest', 'versions/1/schema', 'versions/1/referencedby', 'metadata'];
  const settings = Object.entries({ config: { compatibility: 'NONE' }, mode: { mode: 'READWRITE' } });
  return [
    ...open.map((each) => needing(`GET /registry${each}`)),
    ...byId.map((each) => needing(`GET /registry/schemas/${each}`, describe)),
    ...bySubject.map((each) => needing(`GET ${path}/${each}`, describe)),
    ...['subjects', 'schemas'].map((each) => listing(`GET /registry/${each}`, subject, describe)),
    ...['', '/1'].map((each) => posting(`POST /registry/compatibility/subjects/${subject}/versions${each}`, schema, describe)),
    posting(`POST ${path}`, schema, describe),
    posting(`POST ${path}/versions`, schema, onTopic(topic, 'write')),
    posting(`POST ${path}/versions`, { ...schema, id: 9 }, onTopic(topic, 'write'), onCluster('alter')),
    ...settings.flatMap(([name, json]) => [
      needing(`GET /registry/${name}/${subject}`, describe),
      posting(`PUT /registry/${name}/${subject}`, json, onTopic(topic, 'alter-configs')),
      needing(`DELETE /registry/${name}/${subject}`, onTopic(topic, 'alter-configs')),
      posting(`PUT /registry/${name}`, json, onCluster('alter-configs')),
      needing(`DELETE /registry/${name}`, onCluster('alter-configs')),
    ]),
    ...['/versions/1', ''].map((each) => needing(`DELETE ${path}${each}`, onTopic(topic, 'delete'))),
  ];
}

export function httpCases(resources: Resources): readonly WebCase[] {
  const { group, transactionalId, doomedGroup, doomedTopics, newTopics } = resources;
  const topic = resources.topic.name;
  const [read, write, describe] = [onTopic(topic, 'read'), onTopic(topic, 'write'), onTopic(topic, 'describe')];
  const transact = aclOf('transactional-id', transactionalId, 'write');
  const describeTransaction = aclOf('transactional-id', transactionalId, 'describe');
  const path = `/api/v1/topics/${topic}`;
  const records = [{ value: 'a' }];
  const created = newTopics[1];
  return [
    ...publicRoutes.map((request) => needing(request)),
    posting('POST /api/v1/tokens', {}),
    posting('POST /api/v1/tokens', { subject: 'ann', scope: [] }),
    posting('POST /api/v1/tokens/revocations', { subject: 'ann' }),
    posting('POST /api/v1/tokens/revocations', { subject: 'ann', user: 'bob' }, onCluster('alter')),
    posting('POST /api/v1/connect/workers/tickets', { request: '' }, aclOf('topic', 'workers-control', 'write')),
    ...['key', 'logins', 'checks', 'changes'].map((step) =>
      posting(`POST /api/v1/connect/workers/${step}`, {}, aclOf('topic', 'workers-control', 'alter')),
    ),
    ...['/metrics', '/api/v1/node', '/api/v1/cluster', '/api/v1/connections'].map((each) =>
      needing(`GET ${each}`, onCluster('describe')),
    ),
    needing('GET /api/v1/mirrors', onCluster('describe')),
    needing('GET /api/v1/mirrors/east', onCluster('describe')),
    needing('GET /api/v1/mirrors/east/failback', onCluster('describe')),
    needing('DELETE /api/v1/mirrors/east', onCluster('alter')),
    ...['', '/east/pause', '/east/resume', '/east/promote'].map((each) =>
      posting(`POST /api/v1/mirrors${each}`, {}, onCluster('alter')),
    ),
    needing('GET /api/v1/backups', onCluster('describe')),
    ...backupRequests.map(
      (request): WebCase => ({ ...needing(request, onCluster('alter'), onTopic('__backups', 'write')), isForSuperUsers: true }),
    ),
    needing('GET /api/v1/cluster/scrub', onCluster('describe')),
    posting('POST /api/v1/cluster/scrub', {}, onCluster('alter')),
    needing('GET /api/v1/cluster/settings', onCluster('describe-configs')),
    posting('PATCH /api/v1/cluster/settings', { reset: ['connections-max'] }, onCluster('alter-configs')),
    needing('GET /api/v1/node/log-level', onCluster('describe-configs')),
    posting('PUT /api/v1/node/log-level', { level: 'warn' }, onCluster('alter-configs')),
    posting('POST /api/v1/cluster/elections', {}, onCluster('alter')),
    needing('GET /api/v1/cluster/versions', onCluster('describe')),
    needing('GET /api/v1/cluster/ok-to-stop', onCluster('describe')),
    posting('PUT /api/v1/cluster/voters', { count: 3 }, onCluster('alter')),
    needing('GET /api/v1/cluster/health', onCluster('describe')),
    needing('GET /api/v1/cluster/history', onCluster('describe')),
    needing(`GET ${path}/history`, onTopic(topic, 'describe')),
    needing(`GET /api/v1/groups/${group}/history`, onGroup(group, 'describe')),
    needing('GET /api/v1/cluster/usage', onCluster('describe')),
    needing('GET /api/v1/cluster/rebalance/plan', onCluster('describe')),
    needing('GET /api/v1/cluster/rebalance', onCluster('describe')),
    posting('PUT /api/v1/cluster/rebalance', {}, onCluster('alter')),
    needing('DELETE /api/v1/cluster/rebalance', onCluster('alter')),
    posting('PUT /api/v1/cluster/nodes/99/drain', {}, onCluster('alter')),
    needing('DELETE /api/v1/cluster/nodes/99/drain', onCluster('alter')),
    needing('DELETE /api/v1/cluster/nodes/99', onCluster('alter')),
    needing('GET /api/v1/cluster/reassignments', onCluster('describe')),
    posting('POST /api/v1/cluster/reassignments', { partitions: [] }, onCluster('alter')),
    posting('POST /api/v1/cluster/reassignments/cancel', {}, onCluster('alter')),
    posting('PUT /api/v1/cluster/reassignments/throttle', {}, onCluster('alter')),
    posting(`PUT ${path}/replication-factor`, { replicationFactor: 1 }, onCluster('alter')),
    needing(`GET ${path}/shards`, describe),
    needing('GET /api/v1/cluster/shard-moves/plan', onCluster('describe')),
    posting('POST /api/v1/cluster/shard-moves', { moves: [] }, onCluster('alter')),
    needing('GET /api/v1/cluster/drives', onCluster('describe')),
    needing('GET /api/v1/cluster/drive-moves/plan', onCluster('describe')),
    posting('PUT /api/v1/cluster/drives/drain', { nodeId: 1, path: '/none', isDraining: false }, onCluster('alter')),
    posting('POST /api/v1/cluster/drives/abandon', { nodeId: 1, path: '/none' }, onCluster('alter')),
    posting('POST /api/v1/cluster/drive-moves', { moves: [] }, onCluster('alter')),
    posting('POST /api/v1/tokens/explanations', { token: 'none' }, onCluster('describe')),
    needing('GET /api/v1/visitor-rules', onCluster('describe')),
    posting('PUT /api/v1/visitor-rules/shop', {}, onCluster('alter')),
    needing('DELETE /api/v1/visitor-rules/shop', onCluster('alter')),
    needing('GET /api/v1/quotas', onCluster('describe-configs')),
    posting('PATCH /api/v1/quotas', { entity: { user: 'bystander' }, values: {} }, onCluster('alter-configs')),
    listing('GET /api/v1/topics', topic, describe),
    posting('POST /api/v1/topics', { name: newTopics[0] }, onTopic(newTopics[0], 'create')),
    listing(`GET ${path}`, 'retention.ms', describe, onTopic(topic, 'describe-configs')),
    posting(`PATCH ${path}`, {}, describe),
    posting(
      `PATCH ${path}`,
      { partitions: 2, set: { 'retention.ms': 1_000_000 } },
      onTopic(topic, 'alter'),
      onTopic(topic, 'alter-configs'),
    ),
    posting(`POST ${path}/partitions`, { partitions: 3 }, onTopic(topic, 'alter')),
    posting(`PATCH ${path}/configs`, { set: { 'retention.ms': 2_000_000 } }, onTopic(topic, 'alter-configs')),
    posting(`POST ${path}/trim`, { before: { offset: 0 } }, onTopic(topic, 'delete')),
    needing(`DELETE /api/v1/topics/${doomedTopics[0].name}`, onTopic(doomedTopics[0].name, 'delete')),
    posting(`POST ${path}/records`, { records }, write),
    posting(`POST /api/v1/topics/${created}/records`, { records }, onTopic(created, 'write'), onTopic(created, 'create')),
    { ...needing(`GET ${path}/partitions/0/records`, read), isNarrowedToKeys: true },
    needing(`GET ${path}/partitions/0/records?keyPrefix=o`, read),
    { ...posting(`POST ${path}/search`, {}, read), isNarrowedToKeys: true },
    posting(`POST ${path}/search`, { query: 'key=other' }, read),
    needing(`GET ${path}/volume`, read),
    posting(`POST ${path}/schedule`, { cancel: ['job'] }, write),
    needing(`GET ${path}/schedule`, read),
    needing(`GET ${path}/latest?key=other`, read),
    { ...needing(`GET ${path}/rows`, read), isNarrowedToKeys: true },
    posting('POST /api/v1/transactions', { transactionalId, records: [{ topic }] }, transact, write),
    listing('GET /api/v1/transactions?idle=true', transactionalId, describeTransaction),
    needing(`GET /api/v1/transactions/${transactionalId}`, describeTransaction),
    posting('POST /api/v1/transactions/abort', { transactionalId }, transact),
    posting('POST /api/v1/transactions/abort', { topic, partition: 0, firstOffset: 0 }, onCluster('alter')),
    listing('GET /api/v1/groups', group, onGroup(group, 'describe')),
    listing(`GET /api/v1/groups/${group}`, topic, onGroup(group, 'describe'), describe),
    posting(`POST /api/v1/groups/${group}/reset`, { to: 'latest', topics: [{ topic }] }, onGroup(group, 'read'), read),
    posting(
      `POST /api/v1/groups/${group}/skip`,
      { topic, partition: 0, committedOffset: 0, offset: 1 },
      onGroup(group, 'read'),
      read,
    ),
    listing(`GET /api/v1/topics/${topic}/groups`, group, describe, onGroup(group, 'describe')),
    needing(`GET /api/v1/topics/${topic}/partitions/0/first-record?from=0`, read),
    needing(`GET /api/v1/groups/${group}/configs`, onGroup(group, 'describe-configs')),
    posting(
      `PATCH /api/v1/groups/${group}/configs`,
      { set: { 'share.delivery.count.limit': 4 } },
      onGroup(group, 'alter-configs'),
    ),
    needing(`DELETE /api/v1/groups/${doomedGroup}`, onGroup(doomedGroup, 'delete')),
    ...registryCases(topic),
    needing('GET /api/v1/users', onCluster('describe')),
    posting('POST /api/v1/users', { name: 'dave', password: 'the first' }, onCluster('alter')),
    posting('PUT /api/v1/users/dave/password', { password: 'the second' }, onCluster('alter')),
    needing('DELETE /api/v1/users/dave/tokens', onCluster('alter')),
    needing('DELETE /api/v1/users/dave', onCluster('alter')),
    needing('DELETE /api/v1/tokens', onCluster('alter')),
    needing('GET /api/v1/acls', onCluster('describe')),
    posting('POST /api/v1/acls', { acls: [read] }, onCluster('alter')),
    needing('DELETE /api/v1/acls?resourceType=topic', onCluster('alter')),
    needing('GET /api/v1/acls/explain?principal=User:bob&operation=read&resourceType=topic', onCluster('describe')),
  ];
}
