import type { Socket } from 'node:net';
import { loadAddon } from './load.js';

/**
 * Takes a connection away from Node, so that another thread or native code can adopt it. Returns a non-blocking descriptor
 * that the caller must close, or `undefined` if the connection is lost. The socket must have no buffered input or output.
 */
export function detachSocket(socket: Socket): number | undefined {
  // Node has no public way to get a socket's descriptor. detach-socket.test.ts fails if this one goes away.
  const descriptor = (socket as Socket & { readonly _handle?: { readonly fd?: number } | null })._handle?.fd;
  const isClean = socket.readableLength === 0 && socket.writableLength === 0;
  const duplicate = descriptor !== undefined && isClean ? loadAddon().duplicateDescriptor(descriptor) : null;
  socket.destroy();
  return duplicate ?? undefined;
}
