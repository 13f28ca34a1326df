import type { ClientTransport } from '../../model/listeners.js';
import type { DebugLog } from '../../model/ports.js';
import type { Net } from '../../native/net.js';
import { describeCertificate } from '../../wire/certificate.js';

/** Describes a connection on native sockets. The host is empty if the connection has already closed. */
export function transportOf(net: Net, connection: number, isTls: boolean): ClientTransport {
  const host = (net.peer(connection) ?? '').replace(/:\d+$/, '').replace(/^\[(.*)\]$/, '$1');
  const der = isTls ? net.peerCertificate(connection) : undefined;
  return { host, isTls, certificate: der && describeCertificate(der) };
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
