import { mkdirSync, mkdtempSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { afterEach, beforeEach, expect, test } from 'vitest';
import { trafficOfCards } from '../../native/network.js';
import { devicesBelow, topologyAt, topologyIn } from './topology.js';

let sys: string;
beforeEach(() => {
  sys = mkdtempSync(join(tmpdir(), 'millrace-sys-'));
});
afterEach(() => rmSync(sys, { recursive: true }));

type Files = Readonly<Record<string, string>>;

function write(files: Files, links: Files): void {
  const at = (path: string) => {
    mkdirSync(dirname(join(sys, path)), { recursive: true });
    return join(sys, path);
  };
  for (const [path, text] of Object.entries(files)) writeFileSync(at(path), `${text}\n`);
  for (const [path, target] of Object.entries(links)) symlinkSync(target, at(path));
}

const disk = 'devices/pci0000:80/0000:81:00.0/nvme/nvme0/nvme0n1';
const card = 'devices/pci0000:80/0000:82:00.0/net/eth0';
const bridge = 'devices/virtual/net/br0';

/**
 * Writes the /sys tree of a two-socket server with four hyperthreaded cores per socket. Its disk and NIC are on the second
 * socket.
 */
function writeServer(): void {
  const siblings = Array.from({ length: 16 }, (_, core) => [
    `devices/system/cpu/cpu${core}/topology/thread_siblings_list`,
    `${core % 8},${(core % 8) + 8}`,
  ]);
  const files = {
    ...Object.fromEntries(siblings),
    'devices/system/node/node0/cpulist': '0-3,8-11',
    'devices/system/node/node1/cpulist': '4-7,12-15',
    'devices/system/node/possible': '0-1',
    'devices/pci0000:80/0000:81:00.0/numa_node': '1',
    'devices/pci0000:80/0000:82:00.0/numa_node': '1',
    [`${disk}/nvme0n1p2/partition`]: '2',
    [`${card}/speed`]: '25000',
    [`${card}/mtu`]: '9000',
    [`${card}/operstate`]: 'up',
    [`${card}/queues/rx-0/rps_cpus`]: '0',
    [`${card}/queues/rx-1/rps_cpus`]: '0',
    [`${card}/queues/tx-0/xps_cpus`]: '0',
    [`${card}/statistics/rx_bytes`]: '1000',
    [`${card}/statistics/tx_bytes`]: '2000',
    [`${bridge}/speed`]: '10000',
    [`${bridge}/operstate`]: 'up',
  };
  write(files, {
    'dev/block/259:2': `../../${disk}/nvme0n1p2`,
    [`${disk}/device`]: '..',
    'devices/pci0000:80/0000:81:00.0/nvme/nvme0/device': '../..',
    'class/net/eth0': `../../${card}`,
    'class/net/br0': `../../${bridge}`,
    [`${card}/device`]: '../..',
    'devices/pci0000:80/0000:82:00.0/driver': '../../../bus/pci/drivers/mlx5_core',
  });
}

const allCores = Array.from({ length: 16 }, (_, core) => core);

test('detects two NUMA nodes, hyperthreads, an NVMe disk and a NIC', () => {
  writeServer();
  expect(topologyIn(sys, allCores, '259:2')).toEqual({
    cores: allCores,
    physicalCores: [0, 1, 2, 3, 4, 5, 6, 7],
    numaNodes: [
      { node: 0, cores: [0, 1, 2, 3, 8, 9, 10, 11] },
      { node: 1, cores: [4, 5, 6, 7, 12, 13, 14, 15] },
    ],
    diskNode: 1,
    nics: [
      {
        name: 'eth0',
        speed: 3.125e9,
        driver: 'mlx5_core',
        packetSizeMax: 9000,
        receiveQueues: 2,
        sendQueues: 1,
        numaNode: 1,
      },
    ],
  });
  expect(trafficOfCards(join(sys, 'class/net'))).toEqual([{ name: 'eth0', speed: 3.125e9, received: 1000, sent: 2000 }]);
});

test('reports one NUMA node for a container restricted to its cores', () => {
  writeServer();
  expect(topologyIn(sys, [1, 2], '259:2').numaNodes).toEqual([{ node: 0, cores: [1, 2] }]);
});

test('counts each physical core once, whichever of its threads are allowed', () => {
  writeServer();
  expect(topologyIn(sys, [8, 9, 10, 11], '259:2').physicalCores).toEqual([8, 9, 10, 11]);
  expect(topologyIn(sys, [0, 8, 9], '259:2').physicalCores).toEqual([0, 9]);
});

test('assumes one NUMA node with all cores when /sys is unreadable', () => {
  const nothing = {
    cores: [0, 1],
    physicalCores: [0, 1],
    numaNodes: [{ node: 0, cores: [0, 1] }],
    diskNode: undefined,
    nics: [],
  };
  expect(topologyIn(sys, [0, 1], '8:1')).toEqual(nothing);
});

test('finds at least one core on this machine', () => {
  expect(topologyAt(tmpdir()).cores.length).toBeGreaterThan(0);
});

test('finds each physical device and its write cache once, through dm, md and partitions', () => {
  const files = {
    'dm-0/queue/write_cache': 'write through',
    'md0/md0p1/partition': '1',
    'sda/sda1/partition': '1',
    'sda/sda2/partition': '2',
    'sda/queue/write_cache': 'write back',
    'sda/device/model': 'Some SSD  ',
    'sdb/queue/write_cache': 'write through',
  };
  write(files, {
    'dm-0/slaves/md0p1': '../../md0/md0p1',
    'dm-0/slaves/sda2': '../../sda/sda2',
    'md0/slaves/sda1': '../../sda/sda1',
    'md0/slaves/sdb': '../../sdb',
  });
  expect(devicesBelow(join(sys, 'dm-0'))).toEqual([
    { name: 'sda', model: 'Some SSD', writeCache: 'write back' },
    { name: 'sdb', writeCache: 'write through' },
  ]);
  expect(devicesBelow(join(sys, '0:42'))).toEqual([]);
});
