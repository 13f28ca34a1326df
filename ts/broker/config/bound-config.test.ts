import { expect, test } from 'vitest';
import { advertisedHost } from './bound-config.js';

const networkAddress = (address: string, rest: object = {}) =>
  ({ address, netmask: '', mac: '', cidr: null, internal: false, family: 'IPv4', ...rest }) as const;
const ipv6 = (scopeid: number) => ({ family: 'IPv6', scopeid }) as const;
const loopback = [networkAddress('127.0.0.1', { internal: true })];

test.each([
  ['node.example', { eth0: [networkAddress('10.0.0.7')] }, 'node.example'],
  ['0.0.0.0', { lo: loopback, eth0: [networkAddress('fd00::7', ipv6(0)), networkAddress('10.0.0.7')] }, '10.0.0.7'],
  ['::', { lo: loopback, eth0: [networkAddress('fe80::7', ipv6(2)), networkAddress('fd00::7', ipv6(0))] }, 'fd00::7'],
  ['0.0.0.0', { lo: loopback }, '127.0.0.1'],
])('when bound to %j with interfaces %j, advertises %j', (bound, interfaces, advertised) => {
  expect(advertisedHost(bound, interfaces as Parameters<typeof advertisedHost>[1])).toBe(advertised);
});
