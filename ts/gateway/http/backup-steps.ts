// The routes that a running backup or restore calls, from the CLI or from the backup service. All are for super users only.

import { backupsPath } from '@millrace/protocol/admin/backup';
import { exportMetadata, listPendingCommits, restoreGroup, restoreUsers, retentionDefaultsOf } from '../operations/backups.js';
import { audited, backupServiceOf, doneReply, isShortText, responseOf, toManageBackups } from './backups.js';
import { checkedBody, isFields, isFlag, isListOf, isNonNegativeInteger, isText } from './body.js';
import { badRequest, json } from './responses.js';
import type { Parameter, Route } from './route.js';
import { arrayOf, integers, objectOf, string } from './schemas.js';

const objects = arrayOf({ type: 'object' });
const configsSchema = { type: 'object', additionalProperties: string };
const usersSchema = arrayOf(objectOf({ name: string, credentials: { type: 'object', description: 'SCRAM keys by mechanism' } }));
const restoreSchema = objectOf({ backupId: string, topicIds: arrayOf(string) });
const restorePath = `${backupsPath}/restores/{id}`;
const restoreParameter: Parameter = { name: 'id', in: 'path', description: 'Id of the restore', type: 'string' };

const pendingCommits: Route = {
  method: 'GET',
  path: `${backupsPath}/pending-commits`,
  summary: 'List the transactions whose commit markers are still being written',
  access: toManageBackups,
  replies: { 200: { description: 'An opaque name for each', schema: objectOf({ commits: arrayOf(string) }) } },
  handle: async ({ operations }) => responseOf(await listPendingCommits(operations)),
};

const metadata: Route = {
  method: 'GET',
  path: `${backupsPath}/metadata`,
  summary: 'Export the users with their credentials, the ACLs, the quotas and the group configs',
  access: toManageBackups,
  replies: {
    200: {
      description: 'The metadata',
      schema: objectOf({
        clusterId: string,
        retentionDefaults: configsSchema,
        users: usersSchema,
        acls: objects,
        quotas: objects,
        groupConfigs: objects,
      }),
    },
  },
  handle: (context) => audited(context, 'export-credentials', {}, exportMetadata(context.operations, context.access)),
};

const retentionDefaults: Route = {
  method: 'GET',
  path: `${backupsPath}/retention-defaults`,
  summary: 'List the defaults of the topic configs that delete records',
  access: toManageBackups,
  replies: { 200: { description: 'The values, by config name', schema: configsSchema } },
  handle: ({ operations }) => json(200, retentionDefaultsOf(operations)),
};

const users: Route = {
  method: 'POST',
  path: `${backupsPath}/users`,
  summary: 'Create users from exported credentials. Existing users are not changed',
  access: toManageBackups,
  body: { 'application/json': { ...objectOf({ users: usersSchema }), required: ['users'] } },
  replies: doneReply,
  handle: async ({ operations, access }, request) => {
    const body = checkedBody(request, { users: isListOf({ name: isShortText, credentials: isFields }) });
    return body.ok ? responseOf(await restoreUsers(operations, access, body.value.users)) : badRequest(body.error);
  },
};

const groups: Route = {
  method: 'POST',
  path: `${backupsPath}/groups`,
  summary: "Restore a group's offsets. Existing offsets are not changed",
  access: toManageBackups,
  body: {
    'application/json': objectOf({
      groupId: string,
      isShareGroup: { type: 'boolean' },
      offsets: arrayOf(objectOf({ topic: string, ...integers('partition', 'offset'), metadata: string })),
    }),
  },
  replies: { ...doneReply, 409: { description: 'The group has members' } },
  handle: async (context, request) => {
    const offsets = isListOf({ topic: isText, partition: isNonNegativeInteger, offset: isNonNegativeInteger, metadata: isText });
    const body = checkedBody(request, { groupId: isText, isShareGroup: isFlag, offsets });
    if (!body.ok) return badRequest(body.error);
    const group = { ...body.value, isShareGroup: body.value.isShareGroup === true };
    return audited(context, 'restore-offsets', { group: group.groupId }, await restoreGroup(context.operations, group));
  },
};

const schemasTopic: Route = {
  method: 'PUT',
  path: `${backupsPath}/schemas-topic`,
  summary: "Create the schema registry's topic, so that a restore can fill it",
  access: toManageBackups,
  replies: doneReply,
  handle: async (context) => audited(context, 'restore-schemas', {}, await backupServiceOf(context).createSchemasTopic()),
};

const getRestore: Route = {
  method: 'GET',
  path: restorePath,
  summary: 'Look up an unfinished restore',
  access: toManageBackups,
  parameters: [restoreParameter],
  replies: { 200: { description: 'restore is absent if there is none', schema: objectOf({ restore: restoreSchema }) } },
  handle: async (context, _, { id = '' }) => responseOf(await backupServiceOf(context).getRestore(id)),
};

const setRestore: Route = {
  method: 'PUT',
  path: restorePath,
  summary: 'Record which topics a restore has created',
  access: toManageBackups,
  parameters: [restoreParameter],
  body: { 'application/json': { ...restoreSchema, required: ['backupId', 'topicIds'] } },
  replies: doneReply,
  handle: async (context, request, { id = '' }) => {
    const topicIds = (value: unknown): value is string[] => Array.isArray(value) && value.every(isShortText);
    const body = checkedBody(request, { backupId: isShortText, topicIds });
    if (!body.ok) return badRequest(body.error);
    const result = await backupServiceOf(context).setRestore(id, body.value);
    return audited(context, 'restore-backup', { backupId: body.value.backupId }, result);
  },
};

const endRestore: Route = {
  method: 'DELETE',
  path: restorePath,
  summary: 'Record that a restore has finished',
  access: toManageBackups,
  parameters: [restoreParameter],
  replies: doneReply,
  handle: async (context, _, { id = '' }) => responseOf(await backupServiceOf(context).setRestore(id, null)),
};

export const backupStepRoutes: readonly Route[] = [
  pendingCommits,
  metadata,
  retentionDefaults,
  users,
  groups,
  schemasTopic,
  getRestore,
  setRestore,
  endRestore,
];
