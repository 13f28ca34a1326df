import { afterEach, expect, test } from 'vitest';
import { claimPort, type PortClaim } from './port-claim.js';

const claims: PortClaim[] = [];
afterEach(async () => {
  await Promise.all(claims.splice(0).map((claim) => claim.release().catch(() => undefined)));
});

/** Returns the claimed port, or an error message. */
async function claim(host: string, port: number): Promise<number | string> {
  const claimed = await claimPort({ host, port });
  if (!claimed.ok) return claimed.error;
  claims.push(claimed.value);
  return claimed.value.port;
}

/** Reproduces the state just before a node listens: the port is free, but its lock is still held. */
async function claimAndRelease(host: string, port = 0): Promise<number> {
  const claimed = await claim(host, port);
  await claims.pop()?.release();
  return Number(claimed);
}

const inUse = expect.stringMatching(/ is already in use: stop the process that listens on it, or choose another address$/);

test('a port that was released for listening cannot be claimed again', async () => {
  const port = await claimAndRelease('127.0.0.1');
  expect(await claim('127.0.0.1', port)).toEqual(inUse);
});

test('exactly one of many concurrent claims succeeds', async () => {
  const port = await claimAndRelease('127.0.0.9');
  const claimed = await Promise.all(Array.from({ length: 8 }, () => claim('127.0.0.10', port)));
  expect(claimed.filter((one) => one === port)).toHaveLength(1);
  expect(claimed.filter((one) => one !== port)).toEqual(Array.from({ length: 7 }, () => inUse));
});

test('claims on different addresses are independent, but a wildcard conflicts with all of them', async () => {
  const port = await claimAndRelease('127.0.0.1');
  expect(await claimAndRelease('127.0.0.2', port)).toBe(port);
  expect(await claim('0.0.0.0', port)).toEqual(inUse);
  expect(await claim('::', port)).toEqual(inUse);
  const wide = await claimAndRelease('0.0.0.0');
  expect(await claim('127.0.0.1', wide)).toEqual(inUse);
});

test('distinguishes a port in use from an invalid host', async () => {
  const port = await claim('127.0.0.3', 0);
  expect(await claim('127.0.0.3', Number(port))).toEqual(inUse);
  expect(await claim('no.such.host.invalid', 1)).toMatch(/^no.such.host.invalid:1 getaddrinfo/);
  expect(await claim('192.0.2.1', 0)).toMatch(/EADDRNOTAVAIL/);
});
