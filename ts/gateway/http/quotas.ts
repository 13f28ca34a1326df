import { actions } from '@millrace/protocol/security/actions';
import { entityFields, type QuotaChange, quotaNames } from '@millrace/protocol/security/quotas';
import type { ClientMeter } from '../quotas/client-meter.js';
import { jsonBody, unknownField } from './body.js';
import type { HttpRequest, HttpResponse } from './message.js';
import { failureAt, isRegistryPath } from './registry/responses.js';
import { badRequest, failure, json } from './responses.js';
import type { Route, RouteContext } from './route.js';

const path = '/api/v1/quotas';

const nullable = (names: readonly string[], type: string) =>
  Object.fromEntries(names.map((name) => [name, { type: [type, 'null'] }]));
const schema = {
  type: 'object',
  required: ['entity', 'values'],
  properties: {
    entity: { type: 'object', description: 'A null name means the default', properties: nullable(entityFields, 'string') },
    values: { type: 'object', description: 'A null value removes the quota', properties: nullable(quotaNames, 'number') },
  },
};

const listQuotas: Route = {
  method: 'GET',
  path,
  summary: 'List the quotas of users, client ids and addresses',
  access: () => [actions.describeClusterConfigs],
  replies: {
    200: { description: 'The quotas', schema: { type: 'object', properties: { quotas: { type: 'array', items: schema } } } },
  },
  handle: ({ operations, access }) => {
    const listed = operations.quotas.listWithDefaults(access);
    return listed.ok ? json(200, { quotas: listed.value }) : failure(listed.error);
  },
};

const setQuotas: Route = {
  method: 'PATCH',
  path,
  summary: 'Set or remove quotas of one entity, and keep its others',
  access: () => [actions.alterClusterConfigs],
  body: { 'application/json': schema },
  replies: { 204: { description: 'The quotas were changed' } },
  handle: async ({ operations, access }, request) => {
    const body = jsonBody(request);
    if (!body.ok) return badRequest(body.error);
    const unknown = unknownField(body.value, ['entity', 'values']);
    if (unknown !== undefined) return badRequest(`unknown field ${unknown}`);
    const [problem] = await operations.quotas.alter(access, [body.value as unknown as QuotaChange]);
    return problem === undefined ? { status: 204, headers: {}, body: '' } : failure(problem);
  },
};

export const quotaRoutes = [listQuotas, setQuotas];

/**
 * Serves a request within its principal's quotas, or responds with 429. A REST client has the empty client id. Health checks and
 * /metrics are exempt, so that a quota cannot make the node look down.
 */
export async function withinQuotas(
  { operations: { quotaEnforcer }, caller }: Pick<RouteContext, 'operations' | 'caller'>,
  { path, quota }: Route,
  request: HttpRequest,
  serve: (meter: ClientMeter | undefined) => Promise<HttpResponse>,
): Promise<HttpResponse> {
  const isMetered = (path.startsWith('/api/') || isRegistryPath(path)) && !request.transport.isInProcess;
  const meter = isMetered ? quotaEnforcer.limitsOf(caller.principal, '').meter : undefined;
  if (meter === undefined) return serve(undefined);
  const throttle = meter.throttle(quota);
  if (throttle !== undefined) {
    quotaEnforcer.count.rejected(throttle.quota);
    const seconds = Math.ceil(throttle.delayMs / 1000);
    const message = `the client is over its ${throttle.quota} quota; retry in ${seconds} s`;
    const reply = failureAt(path, { error: 'quota-exceeded', message });
    return { ...reply, headers: { ...reply.headers, 'retry-after': String(seconds) } };
  }
  if (quota === 'producer_byte_rate') meter.buckets[quota]?.charge(request.body.length);
  const reply = await serve(meter);
  if (quota === 'consumer_byte_rate')
    meter.buckets[quota]?.charge(Math.max(Buffer.byteLength(reply.body), reply.scannedSize ?? 0));
  return reply;
}
