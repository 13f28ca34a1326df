import { exposition } from '@millrace/common/metrics/exposition';
import type { MetricsRegistry } from '@millrace/common/metrics/registry';
import { failed } from '@millrace/common/result';
import type { Failure } from '@millrace/protocol/errors';
import { anonymous } from '@millrace/protocol/security/principal';
import type { NodeView } from '../../model/ports.js';
import { unsecuredStartError } from '../../model/security/node-policies.js';
import { FairQueue } from '../../security/fair-queue.js';
import { Access } from '../authorization/access.js';
import { type Caller, type CallerResult, isUntrusted } from '../authorization/caller.js';
import type { Operations } from '../operations/operations.js';
import { deadlineFailure } from '../requests/deadlines.js';
import type { RequestQueue } from '../requests/queue.js';
import type { RequestScheduler } from '../requests/scheduler.js';
import type { GatewaySettings } from '../settings.js';
import type { Tables } from '../tables/tables.js';
import { adminRoutes } from './admin/routes.js';
import { type Admission, consolesFor } from './admission.js';
import { authenticate } from './authentication.js';
import { connectRoutes } from './connect.js';
import type { HttpRequest, HttpResponse } from './message.js';
import { healthz, metrics, readyz } from './node.js';
import { openapiDocument, openapiRoute } from './openapi.js';
import { type RecordViews, type StaticFiles, sdkFiles } from './ports.js';
import { RestProducer } from './producer.js';
import { getLatestRecord, produceRecords, readRecords } from './records.js';
import { registryReadRoutes } from './registry/read-routes.js';
import { failureAt, isRegistryPath, registryError } from './registry/responses.js';
import { registrySettingRoutes } from './registry/setting-routes.js';
import { registrySubjectRoutes } from './registry/subject-routes.js';
import { securityHeaders, text, upgradeRequired } from './responses.js';
import type { Route, RoutePorts } from './route.js';
import { rejectedWith, serveWhenScheduled, withinQuotas } from './scheduling.js';
import { staticFile } from './static.js';
import { writeTransaction } from './write-transaction.js';

export interface HttpOptions {
  readonly operations: Operations;
  readonly settings: Pick<GatewaySettings, 'restRecordsMax' | 'bodySizeMax'>;
  readonly ports: {
    readonly records: RecordViews;
    readonly files: StaticFiles;
    readonly metrics: MetricsRegistry;
    readonly node: NodeView;
  };
  readonly admission: Admission;
  readonly tables: Tables;
  readonly scheduler: RequestScheduler;
  /** Called before rendering /metrics, to update the gauges. */
  readonly beforeMetrics: () => void;
}

/** Returns all REST routes, given the one that describes them. */
const routesWith = (openapi: Route): readonly Route[] => [
  healthz,
  readyz,
  metrics,
  openapi,
  produceRecords,
  readRecords,
  getLatestRecord,
  writeTransaction,
  ...adminRoutes,
  ...registryReadRoutes,
  ...registrySubjectRoutes,
  ...registrySettingRoutes,
  ...connectRoutes,
];

/** Handles HTTP requests. Tries the REST routes first, then static files. */
export class HttpHandler {
  readonly routes: readonly Route[];
  readonly #patterns: readonly { readonly route: Route; readonly segments: readonly string[] }[];
  readonly #files: StaticFiles;
  readonly #admission: Admission;
  readonly #visitorDecodes = new FairQueue(1, 64);
  readonly #scheduler: RequestScheduler;
  readonly #ports: RoutePorts;
  #rotation = 0;

  constructor({ operations, settings, ports, admission, tables, scheduler, beforeMetrics }: HttpOptions) {
    this.#admission = admission;
    this.#scheduler = scheduler;
    this.#files = ports.files;
    const openapi = openapiRoute(() => openapiDocument(this.routes, ports.node.version));
    this.routes = routesWith(openapi);
    this.#patterns = this.routes.map((route) => ({ route, segments: route.path.split('/') }));
    this.#ports = {
      operations,
      producer: new RestProducer(operations),
      records: ports.records,
      tables,
      recordsMax: settings.restRecordsMax,
      sizeMax: settings.bodySizeMax,
      metrics: () => {
        beforeMetrics();
        return exposition(ports.metrics);
      },
      rotation: () => this.#rotation++,
    };
  }

  async serve(request: HttpRequest): Promise<HttpResponse> {
    const isPreflight =
      request.method === 'OPTIONS' && this.#admission.allowsCrossOrigin(request.header('origin'), request.transport);
    return this.#withHeaders(request, isPreflight ? preflight : await this.#route(request));
  }

  /**
   * Checks a request's credentials while its body is still arriving. Returns the error response if they are wrong or the node
   * cannot serve it, and otherwise `undefined`. `serve` checks again, because a body can take long to arrive.
   */
  async screen(head: Omit<HttpRequest, 'body'>): Promise<HttpResponse | undefined> {
    const outage = this.#outageFor(head);
    const caller = outage === undefined ? await this.#identify(head) : failed(outage);
    return caller.ok ? undefined : this.#withHeaders(head, failureAt(head.path, caller.error));
  }

  async #identify(head: Omit<HttpRequest, 'body'>): Promise<CallerResult> {
    const { operations } = this.#ports;
    const caller = await authenticate(operations, head);
    if (caller.ok && !isUntrusted(operations, caller.value.principal)) head.onUser?.();
    return caller;
  }

  /**
   * Why the node does not serve this request at present. Status routes and public ones are served even then, under the last
   * users and ACLs that the node knows. The exception is a node that was started without security in a secured cluster. It is
   * about to exit, and would serve them to anyone.
   */
  #outageFor({ transport }: Pick<HttpRequest, 'transport'>, route?: Route): Failure | undefined {
    const { node, authorizer, routing } = this.#ports.operations;
    const outage = transport.isInProcess ? undefined : node.clientRejection();
    if (outage === undefined || (route?.isStatus !== true && route?.access !== 'public')) return outage;
    return authorizer.isEnforced || unsecuredStartError(routing.view.security.tables) === undefined ? undefined : outage;
  }

  #withHeaders(head: Omit<HttpRequest, 'body'>, reply: HttpResponse): HttpResponse {
    return { ...reply, headers: { ...securityHeaders, ...this.#corsHeaders(head), ...reply.headers } };
  }

  /**
   * Returns CORS headers if the request's origin may use this node. Requests from other foreign origins have already
   * been rejected.
   */
  #corsHeaders({ header, transport }: Pick<HttpRequest, 'header' | 'transport'>): HttpResponse['headers'] {
    const origin = header('origin');
    if (!this.#admission.allowsCrossOrigin(origin, transport)) return {};
    const readable = { 'access-control-allow-origin': origin, 'access-control-expose-headers': 'etag' };
    return { ...readable, 'cross-origin-resource-policy': 'cross-origin', vary: 'origin' };
  }

  #route(request: HttpRequest): HttpResponse | Promise<HttpResponse> {
    const method = request.method === 'HEAD' ? 'GET' : request.method;
    const allowed: string[] = [];
    const isRegistry = isRegistryPath(request.path);
    // Confluent's registry ignores a slash at the end.
    const given = (isRegistry ? request.path.replace(/\/$/, '') : request.path).split('/');
    for (const { route, segments } of this.#patterns) {
      const path = match(segments, given);
      if (path === undefined) continue;
      if (route.method === method)
        return this.#refusal(request, route.isForApplications === true) ?? this.#call(route, request, path);
      allowed.push(route.method);
    }
    if (allowed.length > 0) return notAllowed(allowed, isRegistry);
    if (request.path === '/v1') return upgradeRequired;
    if (isRegistry) return registryError({ code: 404, message: 'HTTP 404 Not Found' });
    const file = staticFile(this.#files, request, () =>
      consolesFor(this.#ports.operations.routing.view.nodes, request.transport, request.header('host')).slice(1),
    );
    if (file === undefined) return notFound(request.path);
    return this.#refusal(request, sdkFiles.test(request.path)) ?? (method === 'GET' ? file : notAllowed(['GET']));
  }

  #refusal({ transport, path }: HttpRequest, isForApplications = false): HttpResponse | undefined {
    const refusal = isForApplications ? undefined : this.#ports.operations.administrationRefusal(transport);
    return refusal && { ...failureAt(path, refusal), status: 403 };
  }

  /** The dependencies of a request that runs in this queue. */
  portsFor(requests: RequestQueue): RoutePorts {
    return { ...this.#ports, records: this.#recordsFor(requests) };
  }

  #recordsFor(requests: RequestQueue): RecordViews {
    const { records } = this.#ports;
    if (requests.principal.visitor === undefined) return records;
    return {
      decode: (...task) => requests.runElsewhere(this.#visitorDecodes, decodeMsMax, () => records.decode(...task)),
      // A search charges the time of its scans itself.
      scan: (task) => requests.runElsewhere(this.#visitorDecodes, 0, () => records.scan(task)),
    };
  }

  async #call(route: Route, request: HttpRequest, path: Readonly<Record<string, string>>): Promise<HttpResponse> {
    const { operations } = this.#ports;
    const outage = this.#outageFor(request, route);
    if (outage !== undefined) return failureAt(route.path, outage);
    const identified = await this.#identify(request);
    // A node that is starting with an empty directory has no users yet. It reports that it is unavailable instead of a wrong
    // password.
    const knowsUsers = operations.routing.view.security.tables.users.size > 0;
    const rejection = identified.ok ? undefined : ((knowsUsers ? undefined : this.#outageFor(request)) ?? identified.error);
    if (rejection !== undefined && route.access !== 'public') return failureAt(route.path, rejection);
    const caller: Caller = identified.ok ? identified.value : { principal: anonymous(request.transport.host) };
    const access = new Access(operations, {
      principal: caller.principal,
      protocol: 'http',
      request: `${route.method} ${route.path}`,
    });
    const denial = typeof route.access === 'function' ? access.checkAll(route.access(path)) : undefined;
    if (denial !== undefined)
      return rejectedWith(failureAt(route.path, denial), operations.quotaEnforcer.limitsOf(caller.principal, '').meter);
    const context = { ...this.#ports, caller, access, rejection };
    const reply = await withinQuotas(context, route, request, (meter) =>
      serveWhenScheduled(this.#scheduler, { principal: caller.principal, meter }, route, request, (requests) => {
        const lateness = deadlineFailure(operations.clock, Number(request.query.get('deadlineMs')));
        if (lateness !== undefined) return failureAt(route.path, lateness);
        return route.handle({ ...context, requests, records: this.#recordsFor(requests) }, request, path);
      }),
    );
    // What one principal may see must not stay in a cache for the next.
    return access.isEnforced ? { ...reply, headers: { ...reply.headers, 'cache-control': 'no-store' } } : reply;
  }
}

/** The most time that decoding one response counts against the quota of a *visitor*, the holder of a limited token. */
const decodeMsMax = 25;

const preflight: HttpResponse = {
  status: 204,
  headers: {
    'access-control-allow-methods': 'GET, POST, PUT, PATCH, DELETE',
    'access-control-allow-headers': 'authorization, content-type, if-match, if-none-match',
  },
  body: '',
};

function notAllowed(methods: readonly string[], isRegistry = false): HttpResponse {
  const message = `method not allowed; this path accepts ${methods.join(', ')}`;
  const reply = isRegistry ? registryError({ code: 405, message }) : text(405, `${message}\n`);
  return { ...reply, headers: { ...reply.headers, allow: methods.join(', ') } };
}

/** Matches a path against a route pattern. Returns the path parameters, or `undefined` if it does not match. */
function match(wanted: readonly string[], given: readonly string[]): Readonly<Record<string, string>> | undefined {
  if (wanted.length !== given.length) return undefined;
  const found: Record<string, string> = {};
  for (const [index, segment] of wanted.entries()) {
    const actual = given[index] ?? '';
    if (segment.startsWith('{')) {
      const decoded = decodedSegment(actual);
      if (decoded === undefined || decoded === '') return undefined;
      found[segment.slice(1, -1)] = decoded;
    } else if (segment !== actual) return undefined;
  }
  return found;
}

function decodedSegment(segment: string): string | undefined {
  try {
    return decodeURIComponent(segment);
  } catch {
    return undefined;
  }
}

/** Kafka users expect the registry and Connect at the root of an address. */
function notFound(path: string): HttpResponse {
  if (/^\/(subjects|schemas|compatibility)(\/|$)/.test(path))
    return registryError({ code: 404, message: 'The schema registry is under /registry; add that to its URL' });
  if (/^\/(connectors|connector-plugins)(\/|$)/.test(path))
    return text(404, 'not found; "millrace connect" serves the Connect API, by default on port 8083\n');
  return text(404, 'not found\n');
}
