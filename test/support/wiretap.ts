import { once } from 'node:events';
import { type AddressInfo, connect, createServer, type Socket } from 'node:net';
import type { Address } from '@millrace/common/quantities';

/** Forwards connections to an address, and keeps a copy of all bytes in both directions. */
export async function startWiretap(target: Address) {
  const chunks: Buffer[] = [];
  const sockets = new Set<Socket>();
  const forward = (from: Socket, to: Socket) => {
    sockets.add(from.setNoDelay());
    from.on('data', (chunk: Buffer) => {
      chunks.push(chunk);
      to.write(tap.alter(chunk));
    });
    from.on('error', () => undefined).on('close', () => to.end());
  };
  const server = createServer((near) => {
    const far = connect(target);
    forward(near, far);
    forward(far, near);
  });
  await once(server.listen(0, target.host), 'listening');
  const tap = {
    address: `${target.host}:${(server.address() as AddressInfo).port}`,
    /** Replace this to change bytes in transit. */
    alter: (chunk: Buffer): Buffer => chunk,
    seen: () => Buffer.concat(chunks),
    close: () => {
      server.close();
      for (const socket of sockets) socket.destroy();
    },
  };
  return tap;
}
