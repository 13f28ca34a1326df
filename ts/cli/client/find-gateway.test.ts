import { once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { expect, onTestFinished, test, vi } from 'vitest';
import type { Address } from '../../model/quantities.js';
import { findGateway } from './find-gateway.js';

const dead = { host: '127.0.0.1', port: 1 };

async function node(state: 'healthy' | 'isolated' | 'frozen'): Promise<Address> {
  const server = createServer((_, response) => {
    if (state !== 'frozen') response.end(JSON.stringify({ clusterId: 'c', nodeId: 1, isIsolated: state === 'isolated' }));
  }).listen(0, '127.0.0.1');
  await once(server, 'listening');
  onTestFinished(() => void server.close().closeAllConnections());
  return { host: '127.0.0.1', port: (server.address() as AddressInfo).port };
}

test('passes over dead, frozen and isolated nodes', async () => {
  const addresses = [dead, await node('frozen'), await node('isolated'), await node('healthy')];
  expect(await findGateway(addresses)).toBe(addresses[3]);
});

test('settles for an isolated node, and otherwise says why each address failed', async () => {
  const isolated = await node('isolated');
  const onIsolated = vi.fn();
  expect(await findGateway([isolated, dead], onIsolated)).toBe(isolated);
  expect(onIsolated).toHaveBeenCalledWith(isolated);
  const refused = { kind: 'unreachable', code: 'ECONNREFUSED' };
  expect(await findGateway([dead, { ...dead }])).toEqual([
    [dead, refused],
    [dead, refused],
  ]);
});
