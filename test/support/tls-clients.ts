import { once } from 'node:events';
import { type ConnectionOptions, connect, type TLSSocket } from 'node:tls';

/** Opens a TLS connection to HOST:PORT or a URL. Later socket errors are ignored, because a close event follows them. */
export async function connectWithTls(address: string, options: ConnectionOptions): Promise<TLSSocket> {
  const { hostname: host, port } = new URL(address.includes('://') ? address : `tls://${address}`);
  const socket = connect({ host, port: Number(port), ...options });
  await once(socket, 'secureConnect');
  return socket.on('error', () => undefined);
}

/**
 * The error code with which the server rejects a connection. In TLS 1.3, a client learns that its certificate was rejected only
 * after its own side of the handshake is complete.
 */
export async function rejectionOf(address: string, options: ConnectionOptions): Promise<string | undefined> {
  try {
    await once((await connectWithTls(address, options)).resume(), 'close');
    return undefined;
  } catch (error) {
    return (error as NodeJS.ErrnoException).code;
  }
}
