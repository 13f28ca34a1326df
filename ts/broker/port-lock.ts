import { readFileSync } from 'node:fs';
import { createServer, isIPv4, type Server } from 'node:net';
import { setTimeout as sleep } from 'node:timers/promises';
import { failed, ok, type Result } from '@millrace/common/result';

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
export async function lockPort(address: string, port: number): Promise<Result<Server | undefined, string>> {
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
