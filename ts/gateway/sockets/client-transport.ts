import type { ClientTransport } from '../../model/listeners.js';
import type { Net } from '../../native/net.js';

/** Describes a connection on native sockets. The host is empty if the connection has already closed. */
export function transportOf(net: Net, connection: number, isTls: boolean): ClientTransport {
  const host = (net.peer(connection) ?? '').replace(/:\d+$/, '').replace(/^\[(.*)\]$/, '$1');
  return { host: host.replace(/^::ffff:(?=\d+\.)/, ''), isTls, certificate: undefined };
}
