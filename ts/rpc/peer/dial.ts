import { connect } from 'node:net';
import { parseAddress } from '@millrace/common/quantities';
import { failed, ok, type Result } from '@millrace/common/result';
import { defaultFailureTimeouts } from '../../model/config/failure-timeouts.js';
import { failureOfRejection, type HandshakeFailure, readHandshake } from './handshake.js';
import { encodeHandshake, type Hello, isRejection, isWelcome, peerVersions, type Welcome } from './hello.js';
import { type PeerSocket, type PeerTls, secure } from './transport.js';

export interface DialedConnection {
  /** Paused, at the first byte after the handshake. */
  readonly socket: PeerSocket;
  readonly welcome: Welcome;
}

/** Connects to another node's peer address and performs the handshake. Works on any thread. */
export function dialPeer(
  address: string,
  hello: Omit<Hello, 'versions'>,
  tls?: PeerTls,
  timeoutMs = defaultFailureTimeouts.dialMs,
): Promise<Result<DialedConnection, HandshakeFailure>> {
  const parsed = parseAddress(address);
  if (parsed === undefined) return Promise.resolve(failed({ code: 'unreachable', message: `${address} is not HOST:PORT` }));
  const socket = secure(connect({ ...parsed, noDelay: true, keepAlive: true, keepAliveInitialDelay: 5000 }), tls, 'dialer');
  socket.write(encodeHandshake({ ...hello, versions: peerVersions }));
  return new Promise((resolve) => {
    readHandshake(socket, timeoutMs, (result) => {
      if (!result.ok) return resolve(result);
      const response: unknown = result.value;
      if (isWelcome(response)) return resolve(ok({ socket, welcome: response }));
      socket.destroy();
      const malformed = { code: 'malformed', message: 'its handshake response is malformed' };
      resolve(failed(isRejection(response) ? failureOfRejection(response) : malformed));
    });
  });
}
