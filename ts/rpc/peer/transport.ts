// A connection between nodes, with or without TLS, and how it moves to another thread or to native code.

import { closeSync } from 'node:fs';
import { Socket } from 'node:net';
import { detachSocket } from '../../native/detach-socket.js';
import { attachTlsSession, startTlsSession } from '../../native/tls.js';
import type { DetachedConnection } from './hello.js';
import { TlsStream } from './tls-stream.js';

/** What any thread needs for mutual TLS with other nodes. */
export interface PeerTls {
  readonly credentialsId: number;
  /** The DNS name that marks a certificate as a node's. */
  readonly name: string;
}

export type PeerSocket = Socket | TlsStream;

/** Starts TLS on a new connection, if this node uses it. */
export function secure(socket: Socket, tls: PeerTls | undefined, side: 'dialer' | 'listener'): PeerSocket {
  if (tls === undefined) return socket;
  return new TlsStream(socket, startTlsSession(tls.credentialsId, side === 'dialer' ? tls.name : undefined), tls.name);
}

/** Returns `undefined` if the connection is lost. The socket must have no buffered input or output. */
export function detach(socket: PeerSocket): DetachedConnection | undefined {
  if (socket instanceof TlsStream) return socket.detach(detachSocket);
  const descriptor = detachSocket(socket);
  return descriptor === undefined ? undefined : { descriptor };
}

export function attach({ descriptor, tlsSession }: DetachedConnection): PeerSocket {
  const socket = new Socket({ fd: descriptor }).setNoDelay();
  return tlsSession === undefined ? socket : new TlsStream(socket, attachTlsSession(tlsSession), undefined);
}

export function discard({ descriptor, tlsSession }: DetachedConnection): void {
  closeSync(descriptor);
  if (tlsSession !== undefined) attachTlsSession(tlsSession).close();
}
