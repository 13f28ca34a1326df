import type { ClientMeter } from '../quotas/client-meter.js';
import type { HttpRequest, HttpResponse } from './message.js';
import { failureAt, isRegistryPath } from './registry/responses.js';
import type { Route, RouteContext } from './route.js';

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
