import { lookup } from 'node:dns/promises';
import { readFileSync } from 'node:fs';
import { createServer, isIPv4, type Server } from 'node:net';
import { setTimeout as sleep } from 'node:timers/promises';
import { type Address, formatAddress } from '@millrace/common/quantities';
import { failed, ok, type Result } from '@millrace/common/result';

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
 * also picks a free one for port 0, and holds it during recovery. A lock on the port (`lockPort`) covers the gap between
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

// A lock on an address and port, held by one process in the network namespace for its whole lifetime. The lock is an
// abstract Unix socket, which the kernel releases however the process exits. No data is sent over it.
//
// ```
// \0millrace/9080/127.0.0.1   the lock for this address
// \0millrace/9080             a mutex held while checking and taking a lock, since wildcards conflict with several locks
// ```

const prefix = 'millrace';
const attemptsMax = 100;
const attemptIntervalMs = 20;

/** Takes the lock. The result is `undefined` if it is already held for this address or for an overlapping one. */
async function lockPort(address: string, port: number): Promise<Result<Server | undefined, string>> {
  const mutex = await acquireMutex(`${prefix}/${port}`);
  if (!mutex.ok) return mutex;
  try {
    if (lockedAddresses(port).some((other) => areOverlapping(other, address))) return ok(undefined);
    return await listenAt(`${prefix}/${port}/${address}`);
  } finally {
    mutex.value.close();
  }
}

/** Acquires the port's mutex, waiting for other processes that are checking the port. */
async function acquireMutex(name: string): Promise<Result<Server, string>> {
  for (let attempt = 0; attempt < attemptsMax; attempt += 1) {
    const mutex = await listenAt(name);
    if (!mutex.ok) return mutex;
    if (mutex.value !== undefined) return ok(mutex.value);
    await sleep(attemptIntervalMs);
  }
  return failed('is being claimed by another process, which appears to be stuck');
}

function listenAt(name: string): Promise<Result<Server | undefined, string>> {
  return new Promise((resolve) => {
    const server = createServer((socket) => socket.destroy());
    server.once('error', ({ code, message }: NodeJS.ErrnoException) => {
      resolve(code === 'EADDRINUSE' ? ok(undefined) : failed(`cannot be claimed: ${message}`));
    });
    server.listen(`\0${name}`, () => {
      // The lock must not keep the process alive.
      server.unref();
      resolve(ok(server));
    });
  });
}

/** Returns the addresses for which the port is locked. */
function lockedAddresses(port: number): readonly string[] {
  const start = `@${prefix}/${port}/`;
  const names = readFileSync('/proc/net/unix', 'utf8')
    .split('\n')
    .map((line) => line.split(' ').at(-1) ?? '');
  // Older runtimes pad abstract socket names with NUL bytes, which appear as '@'.
  return names.filter((name) => name.startsWith(start)).map((name) => name.slice(start.length).replace(/@.*/, ''));
}

/** Follows the kernel's rules, where `::` also covers IPv4. */
function areOverlapping(a: string, b: string): boolean {
  const includes = (wide: string, one: string) => wide === '::' || (wide === '0.0.0.0' && isIPv4(one));
  return a === b || includes(a, b) || includes(b, a);
}
