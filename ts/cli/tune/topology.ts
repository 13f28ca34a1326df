import { existsSync, realpathSync } from 'node:fs';
import { join } from 'node:path';
import { parseCores } from '../../model/config/core-list.js';
import { deviceOf } from '../../native/block-devices.js';
import { coresAllowed } from '../../native/cores.js';
import { type NetworkCard, networkCards } from '../../native/network.js';
import { tryListDirectory, tryReadText } from '../../native/system-files.js';

/** The NUMA layout of the cores, the disk and the network interfaces. */
export interface Topology {
  /** The logical cores that this process may use. */
  readonly cores: readonly number[];
  /** The first allowed hyperthread of each physical core. */
  readonly physicalCores: readonly number[];
  readonly numaNodes: readonly { readonly node: number; readonly cores: readonly number[] }[];
  /** The NUMA node that the disk is attached to. Undefined if the machine does not report it or has only one. */
  readonly diskNode: number | undefined;
  readonly nics: readonly NetworkCard[];
}

export function topologyAt(directory: string): Topology {
  return topologyIn('/sys', coresAllowed(), deviceOf(directory));
}

/** Reads the topology from a sysfs tree. `device` is the disk's major:minor number. */
export function topologyIn(sys: string, cores: readonly number[], device: string): Topology {
  return {
    cores,
    physicalCores: cores.filter((core) => core === firstSibling(sys, core, cores)),
    numaNodes: numaNodes(join(sys, 'devices/system/node'), cores),
    diskNode: nodeOfDisk(join(sys, 'dev/block', device)),
    nics: networkCards(join(sys, 'class/net')),
  };
}

/** The first hyperthread sibling of `core` that this process may use. */
function firstSibling(sys: string, core: number, allowed: readonly number[]): number {
  const siblings = tryReadText(join(sys, `devices/system/cpu/cpu${core}/topology/thread_siblings_list`));
  return parseCores(siblings ?? '')?.find((each) => allowed.includes(each)) ?? core;
}

function numaNodes(folder: string, allowed: readonly number[]): Topology['numaNodes'] {
  const numbers = tryListDirectory(folder).flatMap((name) => /^node(\d+)$/.exec(name)?.[1] ?? []);
  const nodes = numbers.map((number) => {
    const cores = parseCores(tryReadText(join(folder, `node${number}`, 'cpulist')) ?? '') ?? [];
    return { node: Number(number), cores: cores.filter((core) => allowed.includes(core)) };
  });
  const usable = nodes.filter(({ cores }) => cores.length > 0).sort((one, other) => one.node - other.node);
  return usable.length === 0 ? [{ node: 0, cores: allowed }] : usable;
}

/** Finds a block device's NUMA node. A partition's directory is inside its disk's, and the disk links to its controller. */
function nodeOfDisk(link: string): number | undefined {
  if (!existsSync(link)) return undefined;
  const folder = realpathSync(link);
  const candidates = [folder, join(folder, '..')].flatMap((at) => [
    join(at, 'device/numa_node'),
    join(at, 'device/device/numa_node'),
  ]);
  const node = Number(candidates.map(tryReadText).find((text) => text !== undefined) ?? -1);
  return node < 0 ? undefined : node;
}
