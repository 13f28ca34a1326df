import { execFileSync } from 'node:child_process';

const run = (command: string, args: string) => execFileSync(command, args.split(' '), { encoding: 'utf8' });

/**
 * Brings up the loopback interface with an Ethernet MTU. It requires an empty network namespace, so that the host's network
 * is never throttled.
 */
export function openLink(): void {
  const links = JSON.parse(run('ip', '-json link show up')) as readonly { readonly ifname?: string }[];
  if (links.some(({ ifname }) => ifname !== undefined))
    throw new Error('this network namespace is in use; run these tests with: npm test -- --job ci --only fault/network');
  run('ip', 'link set lo mtu 1500 up');
}

export function closeLink(): void {
  run('ip', 'link set lo down');
}

/** Limits the combined rate of both directions. Packets that would queue for more than 100 ms are dropped. */
export function slowDown(megabitsPerSecond: number): void {
  run('tc', `qdisc add dev lo root tbf rate ${megabitsPerSecond}mbit burst 64k latency 100ms`);
}

export function speedUp(): void {
  run('tc', 'qdisc delete dev lo root');
}
