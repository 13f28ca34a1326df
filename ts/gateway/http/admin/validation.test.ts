import { adminOperations } from '@millrace/protocol/admin/operations/index';
import type { JsonSchema } from '@millrace/protocol/admin/operations/schema';
import { expect, test } from 'vitest';
import { findProblem } from './validation.js';

const problemOf = (operation: string, body: object) => findProblem(adminOperations[operation]?.body as JsonSchema, body);
const target = { topic: 't', partition: 0, replicas: [1] };
const aCount = 'an integer from 0 to 2^53 - 1';

test.each([
  ['startReassignments', {}, 'partitions is missing; it must be an array'],
  [
    'startReassignments',
    { partitions: [target, { ...target, replicas: [1, -1] }] },
    `partitions[1].replicas[1] must be ${aCount}`,
  ],
  ['startReassignments', { partitions: [], throttle: 2 ** 53 }, `throttle must be ${aCount}`],
  ['startReassignments', { partitions: [], throttle: null }, `throttle must be ${aCount}`],
  ['startReassignments', { partitions: [7] }, 'partitions[0] must be an object with topic, partition, replicas'],
  ['cancelReassignments', { partitions: [target] }, 'unknown field partitions[0].replicas; the fields are topic, partition'],
  ['createTopic', { name: 't', configs: { 'a\nb': [] } }, expect.stringContaining('configs.a\nb must be a string, or true or')],
  ['createTopic', { name: 't', configs: { 'retention.ms': 2 ** 63 } }, expect.stringContaining('configs.retention.ms must be')],
  ['resetGroupOffsets', { to: 'latest', topics: [] }, 'topics must be an array that is not empty'],
  ['resetGroupOffsets', { to: { offset: 1, shift: 1 } }, expect.stringContaining('to must be one of earliest, latest, or an')],
  ['abortTransaction', { topic: 't' }, expect.stringContaining('the body must be an object with transactionalId, or an object')],
  ['createAcls', { acls: [{ resourceType: 'topic' }] }, 'acls[0].principal is missing; it must be a string'],
  ['restoreUsers', { users: [{ name: 'a', credentials: 1 }] }, 'users[0].credentials must be an object'],
  ['createUser', { name: 'a', hunter2: '' }, 'unknown field in the body; the fields are name, password'],
])('%s rejects %j, and says where and why', (operation, body, message) => {
  expect(problemOf(operation, body)).toEqual(message);
});

test.each([
  ['createTopic', { name: 't', configs: null }],
  ['alterTopic', { set: { a: 'x', b: true, c: -0.5 }, reset: [] }],
  ['resetGroupOffsets', { to: { shift: -1 } }],
  ['createAcls', { acls: [{ resourceType: 'checked', principal: 'by the', operation: 'handler' }] }],
])('%s accepts %j', (operation, body) => {
  expect(problemOf(operation, body)).toBeUndefined();
});

test('a large body gets a short message, and each of its elements is read a few times at most', () => {
  let readsCount = 0;
  const counted = () => Object.defineProperty({ ...target }, 'partition', { get: () => ++readsCount, enumerable: true });
  const partitions = [...Array.from({ length: 1000 }, counted), { ...target, ['x'.repeat(100_000)]: 1 }];
  expect(problemOf('startReassignments', { partitions })?.length).toBeLessThan(200);
  expect(readsCount).toBeLessThan(20 * partitions.length);
});
