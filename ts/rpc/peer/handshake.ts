// Reads the one message with which each end starts a connection between nodes. Both the dialer (dial.ts) and the listener
// (listener.ts) use it, and hello.ts defines the messages. In the error texts, "it" is the other end.

import type { Duplex } from 'node:stream';
import { failed, ok, type Result } from '@millrace/common/result';
import { afterHandshake, decodeHandshake, type Rejection } from './hello.js';
import { PeerTlsError } from './tls-stream.js';

export interface HandshakeFailure extends Omit<Rejection, 'rejected'> {
  /**
   * `refused`: no process listens at the address. `unreachable`: the connection timed out, was reset or could not be made.
   * `malformed`: the other end is not a node. `tls`: one end did not accept the other's certificate or TLS records.
   * Any other code is that of the other node's `Rejection`.
   */
  readonly code: string;
}

export function failureOfRejection({ rejected, message, clusterId }: Rejection): HandshakeFailure {
  return { code: rejected, message, ...(clusterId !== undefined && { clusterId }) };
}

/** Reads the other end's handshake message. The socket is paused on success, and destroyed on failure. */
export function readHandshake(
  socket: Duplex,
  timeoutMs: number,
  done: (result: Result<Readonly<Record<string, unknown>>, HandshakeFailure>) => void,
): void {
  let received = Buffer.alloc(0);
  const finish: typeof done = (result) => {
    clearTimeout(timer);
    socket.off('data', onData).off('close', onClose).off('error', onError);
    // An error without a listener would end the process. The owner learns of errors from the close event.
    socket.on('error', () => undefined);
    if (result.ok) socket.pause().unshift(afterHandshake(received));
    else socket.destroy();
    done(result);
  };
  const onData = (chunk: Buffer) => {
    received = Buffer.concat([received, chunk]);
    const decoded = decodeHandshake(received);
    if (!decoded.ok) finish(failed({ code: 'malformed', message: decoded.error }));
    else if (decoded.value !== undefined) finish(ok(decoded.value));
  };
  const onClose = () => finish(failed({ code: 'unreachable', message: 'it closed the connection during the handshake' }));
  const onError = (error: NodeJS.ErrnoException) => finish(failed({ code: codeOf(error), message: error.message }));
  const timer = setTimeout(
    () => finish(failed({ code: 'unreachable', message: `no handshake within ${timeoutMs} ms` })),
    timeoutMs,
  );
  timer.unref();
  socket.on('data', onData).on('close', onClose).on('error', onError);
}

function codeOf(error: NodeJS.ErrnoException): string {
  if (error instanceof PeerTlsError) return 'tls';
  return error.code === 'ECONNREFUSED' ? 'refused' : 'unreachable';
}
