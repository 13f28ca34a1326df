import { lookup } from 'node:dns/promises';
import { createServer, type Server } from 'node:net';
import { type Address, formatAddress } from '@millrace/common/quantities';
import { failed, ok, type Result } from '@millrace/common/result';
import { lockPort } from './port-lock.js';

export interface PortClaim {
  /** The IP address, resolved if a host name was given. */
  readonly host: string;
  readonly port: number;
  /** Releases the port just before the real listeners bind it. This process keeps the port's lock. */
  release(): Promise<void>;
}

/**
 * Reserves a port for this node. Several gateways share one port, and the kernel would let any other process join in the
 * same way, so two nodes could split their clients unnoticed. The node therefore first binds the port exclusively, which
 * also picks a free one for port 0, and holds it during recovery. A lock on the port (port-lock.ts) covers the gap between
 * releasing it and listening. Only the node that holds the lock proceeds, and no other node touches the port.
 */
export async function claimPort(address: Address): Promise<Result<PortClaim, string>> {
  const problem = (what: string) => failed(`${formatAddress(address)} ${what}`);
  const inUse = problem('is already in use: stop the process that listens on it, or choose another address');
  const host = await lookup(address.host).then(
    ({ address: found }) => found,
    ({ message }: Error) => problem(message),
  );
  if (typeof host !== 'string') return host;
  const lock = address.port === 0 ? undefined : await lockPort(host, address.port);
  if (lock?.ok === false) return problem(lock.error);
  if (lock?.ok === true && lock.value === undefined) return inUse;
  const bindResult = await bindExclusive(host, address.port);
  if (!bindResult.ok) {
    if (lock?.ok === true) lock.value?.close();
    return bindResult.error.code === 'EADDRINUSE' ? inUse : problem(bindResult.error.message);
  }
  const { server, port } = bindResult.value;
  const claim = { host, port, release: () => new Promise<void>((released) => server.close(() => released())) };
  if (lock !== undefined) return ok(claim);
  const chosenLock = await lockPort(host, port);
  if (chosenLock.ok && chosenLock.value !== undefined) return ok(claim);
  await claim.release();
  return chosenLock.ok ? inUse : problem(chosenLock.error);
}

function bindExclusive(host: string, port: number): Promise<Result<{ server: Server; port: number }, NodeJS.ErrnoException>> {
  return new Promise((resolve) => {
    const server = createServer((socket) => socket.destroy());
    server.once('error', (error: NodeJS.ErrnoException) => resolve(failed(error)));
    server.listen({ host, port, exclusive: true }, () => {
      const bound = server.address();
      resolve(ok({ server, port: typeof bound === 'object' && bound !== null ? bound.port : port }));
    });
  });
}

/** Claims all of the addresses, or none if any claim fails. */
export async function claimPorts(addresses: readonly Address[]): Promise<Result<readonly PortClaim[], string>> {
  const claims: PortClaim[] = [];
  for (const address of addresses) {
    const claim = await claimPort(address);
    if (!claim.ok) {
      await releasePorts(claims);
      return claim;
    }
    claims.push(claim.value);
  }
  return ok(claims);
}

export async function releasePorts(claims: readonly PortClaim[]): Promise<void> {
  await Promise.all(claims.map((claim) => claim.release()));
}
