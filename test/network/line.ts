import { execFileSync } from 'node:child_process';

const run = (command: string, args: string) => execFileSync(command, args.split(' '), { encoding: 'utf8' });

/** Loopback, with packets as small as Ethernet's. Only in a namespace that has nothing else: a machine's own is never slowed down. */
export function openLine(): void {
  const links = JSON.parse(run('ip', '-json link show up')) as readonly { readonly ifname?: string }[];
  if (links.some(({ ifname }) => ifname !== undefined)) throw new Error('this network is in use: npm test -- --only network');
  run('ip', 'link set lo mtu 1500 up');
}

export function closeLine(): void {
  run('ip', 'link set lo down');
}

/** Both ways together; what would wait for longer than a tenth of a second is dropped. */
export function slowDown(megabitsPerSecond: number): void {
  run('tc', `qdisc add dev lo root tbf rate ${megabitsPerSecond}mbit burst 64k latency 100ms`);
}

export function speedUp(): void {
  run('tc', 'qdisc delete dev lo root');
}
