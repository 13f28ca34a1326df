// The backup schedule and its history. backup-steps.ts has the routes that a running backup or restore calls.

import type { Result } from '@millrace/common/result';
import { type BackupService, backupsPath, backupsTopic } from '@millrace/protocol/admin/backup';
import type { Failure } from '@millrace/protocol/errors';
import { actions } from '@millrace/protocol/security/actions';
import { remoteService } from '../../model/services.js';
import { checkedBody, isFlag, isNonNegativeInteger, isText, optional } from './body.js';
import type { HttpResponse } from './message.js';
import { badRequest, failure, json } from './responses.js';
import type { Route, RouteContext } from './route.js';
import { arrayOf, integer, integers, objectOf, string } from './schemas.js';

/** A backup holds every record and credential. Only super users may write to a service topic, whatever the ACLs say. */
export const toManageBackups = () => [actions.alterCluster, actions.produce(backupsTopic)];

export const backupServiceOf = ({ operations }: RouteContext) => remoteService<BackupService>(operations.services, 'backup');

export const doneReply = { 200: { description: 'Done', schema: objectOf({}) } };

export function responseOf(result: Result<unknown, Failure>): HttpResponse {
  return result.ok ? json(200, result.value ?? {}) : failure(result.error);
}

/** Records an attempted change in the audit log, and responds with its result. */
export function audited(
  { access }: RouteContext,
  change: string,
  details: object,
  result: Result<unknown, Failure>,
): HttpResponse {
  access.recordChange(change, details, result.ok ? undefined : result.error.error);
  return responseOf(result);
}

export const isShortText = (value: unknown): value is string => isText(value) && value.length <= 1024;

const isAtLeast =
  (min: number) =>
  (value: unknown): value is number =>
    isNonNegativeInteger(value) && value >= min;

const scheduleSchema = {
  ...objectOf({
    url: { ...string, description: 's3://BUCKET/PREFIX' },
    endpoint: string,
    region: string,
    intervalMs: { ...integer, minimum: 1000 },
    keep: { ...integer, minimum: 1, description: 'How many backups to keep' },
    verify: { type: 'boolean', description: 'Whether each backup is read back' },
    maxBytesPerSecond: { ...integer, minimum: 1024 },
  }),
  required: ['url', 'intervalMs', 'keep'],
};

const runFields = {
  url: string,
  ...integers('startedMs', 'durationMs', 'size', 'uploadedSize'),
  backupId: string,
  error: string,
  reason: string,
};

const status: Route = {
  method: 'GET',
  path: backupsPath,
  summary: 'Show the backup schedule, the running backup and the latest runs',
  access: () => [actions.describeCluster],
  replies: {
    200: {
      description: 'The runs are listed newest first',
      schema: objectOf({
        schedule: scheduleSchema,
        nextRunMs: integer,
        running: objectOf({ ...integers('nodeId', 'startedMs', 'size'), part: { type: 'number' } }),
        runs: arrayOf(objectOf({ ...runFields, nodeId: integer })),
      }),
    },
  },
  handle: async (context) => {
    // Looking at the console's page should not start the service.
    if (context.operations.routing.topic(backupsTopic) === undefined) return json(200, { runs: [] });
    return responseOf(await backupServiceOf(context).status());
  },
};

const setSchedule: Route = {
  method: 'PUT',
  path: `${backupsPath}/schedule`,
  summary: "Set the backup schedule, and start its first backup. The nodes' AWS_* variables supply the credentials",
  access: toManageBackups,
  body: { 'application/json': scheduleSchema },
  replies: doneReply,
  handle: async (context, request) => {
    const body = checkedBody(request, {
      url: isShortText,
      endpoint: optional(isShortText),
      region: optional(isShortText),
      intervalMs: isAtLeast(1000),
      keep: isAtLeast(1),
      verify: isFlag,
      maxBytesPerSecond: optional(isAtLeast(1024)),
    });
    if (!body.ok) return badRequest(body.error);
    return audited(context, 'set-backup-schedule', body.value, await backupServiceOf(context).setSchedule(body.value));
  },
};

const deleteSchedule: Route = {
  method: 'DELETE',
  path: `${backupsPath}/schedule`,
  summary: 'Stop making scheduled backups. Those in the bucket stay',
  access: toManageBackups,
  replies: doneReply,
  handle: async (context) => audited(context, 'delete-backup-schedule', {}, await backupServiceOf(context).setSchedule(null)),
};

const runNow: Route = {
  method: 'POST',
  path: `${backupsPath}/schedule/run`,
  summary: 'Start the next scheduled backup now',
  access: toManageBackups,
  body: { 'application/json': objectOf({}) },
  replies: doneReply,
  handle: async (context, request) => {
    const body = checkedBody(request, {});
    return body.ok ? audited(context, 'start-backup', {}, await backupServiceOf(context).requestRun()) : badRequest(body.error);
  },
};

const recordRun: Route = {
  method: 'POST',
  path: `${backupsPath}/runs`,
  summary: 'Add a run of `millrace backup create` to the history and the metrics',
  access: toManageBackups,
  body: { 'application/json': { ...objectOf(runFields), required: ['url', 'startedMs', 'durationMs'] } },
  replies: doneReply,
  handle: async (context, request) => {
    const body = checkedBody(request, {
      url: isShortText,
      startedMs: isNonNegativeInteger,
      durationMs: isNonNegativeInteger,
      size: optional(isNonNegativeInteger),
      uploadedSize: optional(isNonNegativeInteger),
      backupId: optional(isShortText),
      error: optional(isShortText),
      reason: optional(isShortText),
    });
    return body.ok ? responseOf(await backupServiceOf(context).recordRun(body.value)) : badRequest(body.error);
  },
};

export const backupRoutes: readonly Route[] = [status, setSchedule, deleteSchedule, runNow, recordRun];
