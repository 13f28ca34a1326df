// Limits what one HTTP request may cost. http.ts wraps every route's handler in two functions:
//
// - `withinQuotas` applies the client's byte and time quotas, and responds with 429 while the client is over one.
// - `serveWhenScheduled` runs the handler through the thread's `RequestScheduler`, which shares the thread fairly among
//   clients. The scheduler limits a request's size in *elements*: the items of its JSON, plus one for every 256 bytes unless it
//   carries records. They are counted before the body is parsed, because parsing cannot be interrupted.
//
// A *visitor* is the holder of a limited token, typically a web page.

import type { Principal } from '@millrace/protocol/security/principal';
import type { ByteQuota, ClientMeter } from '../quotas/client-meter.js';
import { RequestQueue, tooManyElements } from '../requests/queue.js';
import { type RequestScheduler, smallElementsMax } from '../requests/scheduler.js';
import { jsonObjectOf, mediaTypeOf } from './body.js';
import type { HttpRequest, HttpResponse } from './message.js';
import { failureAt, isRegistryPath } from './registry/responses.js';
import type { Route, RouteContext } from './route.js';

/** `JSON.stringify` recurses, and runs out of stack after a few thousand levels. */
const depthMax = 256;
export const tooDeep = `the body has more than ${depthMax} levels of nested JSON`;
const [quote, backslash, comma, openArray, closeArray, openObject, closeObject] = Buffer.from('"\\,[]{}');

/** Counts the items and levels of a JSON text without parsing it. Stops once it has more than `elementsMax` items. */
export function measureJson(
  text: Uint8Array,
  elementsMax: number,
): { readonly elementsCount: number; readonly isTooDeep: boolean } {
  let elementsCount = 0;
  let depth = 0;
  let isInString = false;
  for (let at = 0; at < text.length && elementsCount <= elementsMax && depth <= depthMax; at++) {
    const byte = text[at];
    if (byte === quote) isInString = !isInString;
    else if (isInString) at += byte === backslash ? 1 : 0;
    else if (byte === closeArray || byte === closeObject) depth -= 1;
    else if (byte === comma) elementsCount += 1;
    else if (byte === openArray || byte === openObject) {
      depth += 1;
      elementsCount += 1;
    }
  }
  return { elementsCount, isTooDeep: depth > depthMax };
}

interface Client {
  readonly principal: Principal;
  readonly meter: ClientMeter | undefined;
}

/** Serves a request under the rules of `RequestScheduler`. */
export function serveWhenScheduled(
  scheduler: RequestScheduler,
  client: Client,
  { path, quota }: Route,
  request: HttpRequest,
  serve: (requests: RequestQueue) => HttpResponse | Promise<HttpResponse>,
): Promise<HttpResponse> {
  const isJson = mediaTypeOf(request) !== 'application/octet-stream';
  const hasRecords = quota === 'producer_byte_rate';
  const { settings } = scheduler;
  return new Promise((resolve) => {
    const decode = (body: Uint8Array, elementsMax: number) => {
      const measured = isJson || !hasRecords ? measureJson(body, elementsMax) : undefined;
      const elementsCount = (measured?.elementsCount ?? 0) + (hasRecords ? 0 : Math.floor(body.length / 256));
      const problem =
        elementsCount > elementsMax ? tooManyElements(elementsMax, settings) : measured?.isTooDeep ? tooDeep : undefined;
      const start = async () => {
        const response =
          problem === undefined ? await serve(requests) : failureAt(path, { error: 'invalid-request', message: problem });
        // Records are exempt from the quota on elements. Rejected ones are charged after all, so that they cannot be sent for
        // free.
        if (hasRecords && response.status >= 400 && response.status < 500)
          requests.chargeElements(elementsCount - smallElementsMax);
        resolve(response);
      };
      return { elementsCount, start: () => requests.run(start) };
    };
    const requests = new RequestQueue(scheduler, {
      ...client,
      protocol: 'http',
      isExempt: hasRecords || request.transport.isInProcess === true,
      decode,
      abort: (failure) => resolve({ ...failureAt(path, failure), closesConnection: failure.error === 'internal' }),
    });
    requests.submit(request.body, { release: () => undefined });
  });
}

/**
 * A route's `isFree` can exempt a request from the byte quota, depending on its body. A larger body than this is never exempt, so
 * that it is not parsed before the quota has admitted it.
 */
const freeSizeMax = 16 << 10;

/** The byte quota of a request to a route or an admin operation. */
export function quotaOf({ quota, isFree }: Pick<Route, 'quota' | 'isFree'>, body: Uint8Array): ByteQuota | undefined {
  const fields = isFree !== undefined && body.length <= freeSizeMax ? jsonObjectOf(body) : undefined;
  return fields?.ok && isFree?.(fields.value) ? undefined : quota;
}

/**
 * Serves a request within its principal's quotas, or responds with 429. A REST client has the empty client id. Health checks and
 * /metrics are exempt, so that a quota cannot make the node look down.
 */
export async function withinQuotas(
  { operations: { quotaEnforcer }, caller }: Pick<RouteContext, 'operations' | 'caller'>,
  route: Route,
  request: HttpRequest,
  serve: (meter: ClientMeter | undefined) => Promise<HttpResponse>,
): Promise<HttpResponse> {
  const [{ path }, quota] = [route, quotaOf(route, request.body)];
  const isMetered = (path.startsWith('/api/') || isRegistryPath(path)) && !request.transport.isInProcess;
  const meter = isMetered ? quotaEnforcer.limitsOf(caller.principal, '').meter : undefined;
  if (meter === undefined) return serve(undefined);
  const throttle = meter.throttle(quota);
  if (throttle !== undefined) {
    quotaEnforcer.count.rejected(throttle.quota);
    const seconds = Math.ceil(throttle.delayMs / 1000);
    const message = `the client is over its ${throttle.quota} quota; retry in ${seconds} s`;
    const reply = failureAt(path, { error: 'quota-exceeded', message });
    return rejectedWith({ ...reply, headers: { ...reply.headers, 'retry-after': String(seconds) } }, meter);
  }
  if (quota === 'producer_byte_rate') meter.buckets[quota]?.charge(request.body.length);
  const reply = await serve(meter);
  if (quota === 'consumer_byte_rate')
    meter.buckets[quota]?.charge(Math.max(Buffer.byteLength(reply.body), meter.visitor ? 0 : (reply.scannedSize ?? 0)));
  return reply;
}

/** An HTTP request costs about as much as this many WebSocket messages. */
const messagesPerRequest = 10;

/** A visitor that keeps sending rejected requests loses its connections, and then competes as a client that has not logged in. */
export function rejectedWith(reply: HttpResponse, meter: ClientMeter | undefined): HttpResponse {
  return meter?.visitor?.messages.tryTake(messagesPerRequest) === false ? { ...reply, closesConnection: true } : reply;
}
