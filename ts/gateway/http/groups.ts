import { failed, ok, type Result } from '@millrace/common/result';
import type { GroupReset, PartitionSelection, ResetTarget } from '@millrace/protocol/admin/group-status';
import { actions } from '@millrace/protocol/security/actions';
import { visibleGroup, visibleGroups, withoutTopicNames } from '../authorization/web-rules.js';
import { alterGroupConfigs, deleteGroup, describeGroup, groupConfigsOf, listGroups } from '../operations/group-admin.js';
import { resetOffsets } from '../operations/group-reset.js';
import { configChangeOf, isFields, isFlag, isNonNegativeInteger, jsonBody, unknownField } from './body.js';
import type { HttpRequest } from './message.js';
import { badRequest, failure, json } from './responses.js';
import type { Parameter, Route } from './route.js';
import { arrayOf, integer, integers, objectOf, string } from './schemas.js';

const groupParameter: Parameter = { name: 'group', in: 'path', description: 'Group id', type: 'string' };
const summaryFields = {
  groupId: string,
  type: { enum: ['classic', 'consumer', 'share'] },
  state: { ...string, description: "Kafka's name of the state" },
};
const topicsSchema = arrayOf(objectOf({ topic: string, partitions: arrayOf(integer) }));
const notFound = { description: 'The group does not exist' };
const hasMembers = { description: 'The group has members. Nothing is changed' };

const list: Route = {
  method: 'GET',
  path: '/api/v1/groups',
  summary: "List the cluster's groups",
  access: 'per-resource',
  replies: { 200: { description: 'The groups', schema: objectOf({ groups: arrayOf(objectOf(summaryFields)) }) } },
  handle: async ({ operations, access }) => {
    const result = await visibleGroups(access, () => listGroups(operations));
    return result.ok ? json(200, { groups: result.value }) : failure(result.error);
  },
};

const describe: Route = {
  method: 'GET',
  path: '/api/v1/groups/{group}',
  summary: "Describe a group's members, assignments, offsets and lag",
  access: ({ group = '' }) => [actions.describeGroup(group)],
  parameters: [groupParameter],
  replies: {
    200: {
      description: 'The group',
      schema: objectOf({
        ...summaryFields,
        coordinatorId: integer,
        assignor: string,
        members: arrayOf(
          objectOf({ memberId: string, instanceId: string, clientId: string, clientHost: string, assignment: topicsSchema }),
        ),
        partitions: arrayOf(
          objectOf({
            topic: string,
            partition: integer,
            offset: { ...integer, description: "The committed offset, or a share group's start offset. Absent if there is none" },
            highWatermark: { ...integer, description: "Absent if the partition's leader did not respond" },
            lag: integer,
            postponed: { ...integer, description: "Records in a share group's lag that are postponed" },
            archiving: { ...integer, description: "Records in a share group's lag whose dead letters are not written yet" },
          }),
        ),
        deadLetterTopic: { ...string, description: 'Absent unless this is a share group that has one' },
      }),
    },
    404: notFound,
  },
  handle: async ({ operations, access }, _, { group = '' }) => {
    const result = await describeGroup(operations, group);
    return result.ok ? json(200, visibleGroup(access, result.value)) : failure(withoutTopicNames(access, result.error));
  },
};

const remove: Route = {
  method: 'DELETE',
  path: '/api/v1/groups/{group}',
  summary: 'Delete a group and its offsets',
  access: ({ group = '' }) => [actions.deleteGroup(group)],
  parameters: [groupParameter],
  replies: {
    200: { description: 'The group is deleted', schema: objectOf({ groupId: string }) },
    404: notFound,
    409: hasMembers,
  },
  handle: async ({ operations, access }, _, { group = '' }) => {
    const result = await deleteGroup(operations, access, group);
    return result.ok ? json(200, { groupId: group }) : failure(result.error);
  },
};

const reset: Route = {
  method: 'POST',
  path: '/api/v1/groups/{group}/reset',
  summary: 'Reset the offsets of a group that has no members',
  access: ({ group = '' }) => [actions.joinGroup(group)],
  parameters: [groupParameter],
  body: {
    'application/json': {
      ...objectOf({
        to: {
          description: "A timestamp is in milliseconds since 1970. An offset outside a partition's log becomes its nearer end",
          oneOf: [
            { enum: ['earliest', 'latest'] },
            ...['offset', 'timestamp', 'shift'].map((name) => ({ ...objectOf(integers(name)), required: [name] })),
          ],
        },
        topics: { ...topicsSchema, description: 'By default, every partition in which the group has an offset' },
        dryRun: { type: 'boolean', description: 'Reports the changes without making them' },
      }),
      required: ['to'],
    },
  },
  replies: {
    200: {
      description: 'One change per partition. before is absent if the group had no offset there',
      schema: objectOf({ changes: arrayOf(objectOf({ topic: string, ...integers('partition', 'before', 'after') })) }),
    },
    404: { description: 'A topic or partition does not exist, or the group does not and no topic is named' },
    409: hasMembers,
  },
  handle: async ({ operations, access }, request, { group = '' }) => {
    const parsed = parseReset(request);
    if (!parsed.ok) return badRequest(parsed.error);
    const result = await resetOffsets(operations, access, group, parsed.value);
    return result.ok ? json(200, { changes: result.value }) : failure(result.error);
  },
};

const getConfigs: Route = {
  method: 'GET',
  path: '/api/v1/groups/{group}/configs',
  summary: "List a group's configs with their values in effect. The group need not exist",
  access: ({ group = '' }) => [actions.describeGroupConfigs(group)],
  parameters: [groupParameter],
  replies: {
    200: {
      description: 'Every group config',
      schema: objectOf({
        configs: arrayOf(objectOf({ name: string, value: string, source: { enum: ['default', 'node', 'group'] } })),
      }),
    },
  },
  handle: async ({ operations }, _, { group = '' }) => json(200, { configs: groupConfigsOf(operations, group) }),
};

const alterConfigs: Route = {
  method: 'PATCH',
  path: '/api/v1/groups/{group}/configs',
  summary: "Change a group's configs. The group need not exist",
  access: ({ group = '' }) => [actions.alterGroupConfigs(group)],
  parameters: [groupParameter],
  body: {
    'application/json': objectOf({
      set: { type: 'object', additionalProperties: string, description: 'Group configs, by their Kafka names' },
      reset: { ...arrayOf(string), description: 'Configs to reset to their defaults' },
      validateOnly: { type: 'boolean' },
    }),
  },
  replies: { 200: { description: 'Changed', schema: objectOf({ groupId: string }) } },
  handle: async ({ operations, access }, request, { group = '' }) => {
    const body = jsonBody(request);
    if (!body.ok) return badRequest(body.error);
    const unknown = unknownField(body.value, ['set', 'reset', 'validateOnly']);
    if (unknown !== undefined) return badRequest(`unknown field ${unknown}`);
    const change = configChangeOf(body.value);
    if (!change.ok) return badRequest(change.error);
    const { validateOnly } = body.value;
    if (!isFlag(validateOnly)) return badRequest('validateOnly must be true or false');
    const result = await alterGroupConfigs(operations, access, group, change.value, validateOnly === true);
    return result.ok ? json(200, { groupId: group }) : failure(result.error);
  },
};

function parseReset(request: HttpRequest): Result<GroupReset, string> {
  const body = jsonBody(request);
  if (!body.ok) return body;
  const unknown = unknownField(body.value, ['to', 'topics', 'dryRun']);
  if (unknown !== undefined) return failed(`unknown field ${unknown}`);
  const { to, topics, dryRun } = body.value;
  if (!isTarget(to)) return failed('to must be "earliest", "latest", or an object with one integer: offset, timestamp or shift');
  if (topics !== undefined && !isListOf(topics, isSelection))
    return failed('topics must be a non-empty array of objects with a topic and, optionally, a non-empty array of partitions');
  return isFlag(dryRun) ? ok({ to, topics, dryRun }) : failed('dryRun must be true or false');
}

function isTarget(value: unknown): value is ResetTarget {
  if (!isFields(value)) return value === 'earliest' || value === 'latest';
  const { offset, timestamp, shift } = value;
  return Object.keys(value).length === 1 && (isNonNegativeInteger(offset ?? timestamp) || Number.isSafeInteger(shift));
}

function isSelection(value: unknown): value is PartitionSelection {
  if (!isFields(value) || unknownField(value, ['topic', 'partitions']) !== undefined) return false;
  const { topic, partitions } = value;
  return typeof topic === 'string' && (partitions === undefined || isListOf(partitions, isNonNegativeInteger));
}

/** An empty list is rejected, because it could mean either nothing or everything. */
function isListOf<T>(value: unknown, isItem: (item: unknown) => item is T): value is readonly T[] {
  return Array.isArray(value) && value.length > 0 && value.every(isItem);
}

export const groupRoutes: readonly Route[] = [list, describe, remove, reset, getConfigs, alterConfigs];
