import { readlinkSync, realpathSync } from 'node:fs';
import { basename, join } from 'node:path';
import { tryListDirectory, tryReadText } from './system-files.js';

/** A physical network interface as the kernel describes it. Fields that the kernel does not report are absent. */
export interface NetworkCard {
  readonly name: string;
  /** Link speed in bytes per second in each direction. Interfaces of virtual machines report none. */
  readonly speed?: number;
  readonly driver?: string;
  /** The MTU, in bytes. */
  readonly packetSizeMax: number;
  readonly receiveQueues: number;
  readonly sendQueues: number;
  /** The NUMA node that it is attached to. */
  readonly numaNode?: number;
}

const folder = '/sys/class/net';

/**
 * The interfaces that are up. Loopback, bridges and tunnels are excluded, because their outbound traffic also passes
 * through a physical interface.
 */
export function networkCards(root = folder): readonly NetworkCard[] {
  return tryListDirectory(root).flatMap((name) => {
    const at = join(root, name);
    return isCard(at) && tryReadText(join(at, 'operstate')) === 'up' ? [describe(name, at)] : [];
  });
}

function isCard(at: string): boolean {
  try {
    return !realpathSync(at).includes('/devices/virtual/');
  } catch {
    return false;
  }
}

function describe(name: string, at: string): NetworkCard {
  const queues = tryListDirectory(join(at, 'queues'));
  const speed = speedAt(at);
  const driver = linkAt(join(at, 'device/driver'));
  const numaNode = Number(tryReadText(join(at, 'device/numa_node')) ?? -1);
  return {
    name,
    ...(speed === undefined ? {} : { speed }),
    ...(driver === undefined ? {} : { driver: basename(driver) }),
    packetSizeMax: Number(tryReadText(join(at, 'mtu'))),
    receiveQueues: queues.filter((queue) => queue.startsWith('rx-')).length,
    sendQueues: queues.filter((queue) => queue.startsWith('tx-')).length,
    ...(numaNode < 0 ? {} : { numaNode }),
  };
}

/** The kernel reports megabits per second, or -1 if the speed is unknown. */
function speedAt(at: string): number | undefined {
  const megabits = Number(tryReadText(join(at, 'speed')) ?? -1);
  return megabits > 0 ? (megabits * 1e6) / 8 : undefined;
}

function linkAt(path: string): string | undefined {
  try {
    return readlinkSync(path);
  } catch {
    return undefined;
  }
}

/** Bytes transferred since the interface came up. */
export interface CardTraffic {
  readonly name: string;
  readonly speed: number;
  readonly received: number;
  readonly sent: number;
}

/** Traffic of the interfaces with a known speed. For others, the spare capacity cannot be calculated. */
export function trafficOfCards(root = folder): readonly CardTraffic[] {
  return tryListDirectory(root).flatMap((name) => {
    const at = join(root, name);
    const speed = speedAt(at);
    if (speed === undefined || !isCard(at)) return [];
    const [received, sent] = ['rx_bytes', 'tx_bytes'].map((count) => Number(tryReadText(join(at, 'statistics', count)) ?? 0));
    return [{ name, speed, received: received ?? 0, sent: sent ?? 0 }];
  });
}
