import type { ClientTransport } from '../../model/config/listeners.js';
import type { DebugLog } from '../../model/ports.js';
import type { Net } from '../../native/net.js';
import { describeCertificate } from '../../security/client-certificate.js';

/**
 * Describes a connection that has just been accepted. Returns `undefined` if it has already closed, or its certificate cannot be
 * read. The caller must then abort it and drop its frames: a client can send a request and close within one tick, and would
 * otherwise be served without the address and certificate that its ACLs depend on.
 */
export function transportOf(net: Net, connection: number, isTls: boolean): ClientTransport | undefined {
  // A dual-stack listener reports 10.0.0.1 as ::ffff:10.0.0.1. The prefix is removed, or all IPv4 clients would count as one IPv6
  // /64.
  const host = net
    .peer(connection)
    ?.replace(/:\d+$/, '')
    .replace(/^\[(.*)\]$/, '$1')
    .replace(/^::ffff:(?=\d{1,3}\.)/, '');
  const der = isTls ? net.peerCertificate(connection) : undefined;
  const certificate = der && describeCertificate(der);
  return host === undefined || (der !== undefined && certificate === undefined) ? undefined : { host, isTls, certificate };
}

/**
 * Logs why a TLS handshake was rejected. A misconfigured client retries several times a second, so each reason is logged once an
 * hour per address.
 */
export function logHandshakeFailure(net: Net, log: DebugLog, listener: 'Kafka' | 'gateway'): void {
  const failure = net.takeHandshakeFailure();
  if (failure === undefined) return;
  const onceKey = `${listener} ${failure.address} ${failure.reason.replace(/\d+/g, '')}`;
  log.info({ ...failure }, `TLS handshake failed on a ${listener} listener`, onceKey);
}
