import {
  type MirrorChange,
  type MirrorService,
  mirrorModes,
  mirrorStates,
  sourceMechanisms,
} from '@millrace/protocol/admin/mirror';
import { actions } from '@millrace/protocol/security/actions';
import { remoteService } from '../../model/services.js';
import { ofVisibleTopics } from '../authorization/web-rules.js';
import { checkedBody, isFlag, isObjectOf, isText, optional } from './body.js';
import { badRequest, failure, json } from './responses.js';
import type { Parameter, Route, RouteContext } from './route.js';
import { arrayOf, integers, objectOf, string } from './schemas.js';

const path = '/api/v1/mirrors';
const parameters: readonly Parameter[] = [{ name: 'mirror', in: 'path', description: 'Name of the mirror', type: 'string' }];
const boolean = { type: 'boolean' };
const pem = { ...string, description: 'PEM text' };

const summaryFields = {
  name: string,
  mode: { enum: mirrorModes },
  state: { enum: mirrorStates },
  bootstrap: arrayOf(string),
  sourceClusterId: string,
  topics: string,
  ...integers('partitionsCount', 'stoppedCount'),
};
const summaryReply = { description: 'The mirror, without its credentials', schema: objectOf(summaryFields) };
const notFound = { description: 'The mirror does not exist' };

const mirrorsOf = ({ operations }: RouteContext) => remoteService<MirrorService>(operations.services, 'mirror');
const isTexts = (value: unknown): value is string[] => Array.isArray(value) && value.every(isText);

function isOneOf<T>(choices: readonly T[]) {
  return (value: unknown): value is T => choices.includes(value as T);
}

const newMirrorChecks = {
  name: isText,
  mode: optional(isOneOf(mirrorModes)),
  source: isObjectOf({
    bootstrap: isTexts,
    ssl: optional(isObjectOf({ ca: optional(isText), cert: optional(isText), key: optional(isText) })),
    sasl: optional(isObjectOf({ mechanism: isOneOf(sourceMechanisms), username: isText, password: isText })),
  }),
  topics: isText,
  groups: optional(isText),
  directOnly: isFlag,
};

const newMirrorSchema = objectOf({
  name: string,
  mode: { enum: mirrorModes, default: 'link' },
  source: objectOf({
    bootstrap: arrayOf({ ...string, description: 'A Kafka listener, as HOST:PORT' }),
    ssl: objectOf({ ca: pem, cert: pem, key: pem }),
    sasl: objectOf({ mechanism: { enum: sourceMechanisms }, username: string, password: string }),
  }),
  topics: { ...string, description: 'A regular expression that matches whole topic names' },
  groups: { ...string, description: 'In link mode, the groups whose offsets are copied; all by default' },
  directOnly: { ...boolean, description: 'In aggregate mode, leave out records that the source has itself aggregated' },
});

const create: Route = {
  method: 'POST',
  path,
  summary: 'Start mirroring topics from another cluster',
  access: () => [actions.alterCluster],
  body: { 'application/json': { ...newMirrorSchema, required: ['name', 'source', 'topics'] } },
  replies: { 200: summaryReply },
  handle: async (context, request) => {
    const body = checkedBody(request, newMirrorChecks);
    if (!body.ok) return badRequest(body.error);
    const { name, mode = 'link', source, topics } = body.value;
    const result = await mirrorsOf(context).create({ ...body.value, mode });
    const details = { mirror: name, mode, source: source.bootstrap, topics };
    context.access.recordChange('create-mirror', details, result.ok ? undefined : result.error.error);
    return result.ok ? json(200, result.value) : failure(result.error);
  },
};

const list: Route = {
  method: 'GET',
  path,
  summary: 'List the mirrors into this cluster',
  access: () => [actions.describeCluster],
  replies: { 200: { description: 'The mirrors', schema: objectOf({ mirrors: arrayOf(summaryReply.schema) }) } },
  handle: async (context) => {
    const result = await mirrorsOf(context).list();
    return result.ok ? json(200, { mirrors: result.value }) : failure(result.error);
  },
};

const statusSchema = objectOf({
  ...summaryFields,
  ...integers('lag'),
  partitions: arrayOf(objectOf({ topic: string, ...integers('partition', 'position', 'sourceEnd', 'lag'), isStopped: boolean })),
  problems: arrayOf(
    objectOf({ kind: { enum: ['stopped', 'retrying', 'warning'] }, topic: string, ...integers('partition'), message: string }),
  ),
});

const status: Route = {
  method: 'GET',
  path: `${path}/{mirror}`,
  summary: "Get a mirror's lag and problems",
  access: () => [actions.describeCluster],
  parameters,
  replies: { 200: { description: 'Offsets and lags that are not known are absent', schema: statusSchema }, 404: notFound },
  handle: async (context, _, { mirror = '' }) => {
    const { access } = context;
    const result = await mirrorsOf(context).status(mirror);
    if (!result.ok) return failure(result.error);
    const problems = result.value.problems.filter(
      ({ topic }) => topic === undefined || access.allows(actions.describeTopic(topic)),
    );
    return json(200, { ...result.value, partitions: ofVisibleTopics(access, result.value.partitions), problems });
  },
};

async function apply(context: RouteContext, mirror: string, change: MirrorChange) {
  const { action, ...options } = change;
  const result = await mirrorsOf(context).change(mirror, change);
  context.access.recordChange(`${action}-mirror`, { mirror, ...options }, result.ok ? undefined : result.error.error);
  return result.ok ? json(200, result.value) : failure(result.error);
}

const changeRoute = { access: () => [actions.alterCluster], parameters, replies: { 200: summaryReply, 404: notFound } };

const remove: Route = {
  ...changeRoute,
  method: 'DELETE',
  path: `${path}/{mirror}`,
  summary: 'Delete a mirror, and keep its topics',
  handle: (context, _, { mirror = '' }) => apply(context, mirror, { action: 'delete' }),
};

const pause: Route = {
  ...changeRoute,
  method: 'POST',
  path: `${path}/{mirror}/pause`,
  summary: 'Pause a mirror',
  handle: (context, _, { mirror = '' }) => apply(context, mirror, { action: 'pause' }),
};

const resume: Route = {
  ...changeRoute,
  method: 'POST',
  path: `${path}/{mirror}/resume`,
  summary: 'Resume a mirror. With acceptLoss, stopped partitions continue with what the source still has',
  body: { 'application/json': objectOf({ acceptLoss: boolean }) },
  handle: (context, request, { mirror = '' }) => {
    const body = checkedBody(request, { acceptLoss: isFlag });
    return body.ok
      ? apply(context, mirror, { action: 'resume', acceptLoss: body.value.acceptLoss === true })
      : badRequest(body.error);
  },
};

const promote: Route = {
  ...changeRoute,
  method: 'POST',
  path: `${path}/{mirror}/promote`,
  summary: "Start making a link's topics writable. With force, this does not wait for the source",
  body: { 'application/json': objectOf({ force: boolean }) },
  handle: (context, request, { mirror = '' }) => {
    const body = checkedBody(request, { force: isFlag });
    return body.ok ? apply(context, mirror, { action: 'promote', force: body.value.force === true }) : badRequest(body.error);
  },
};

export const mirrorRoutes: readonly Route[] = [list, create, status, remove, pause, resume, promote];
