import { mkdirSync, mkdtempSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { afterEach, beforeEach, expect, test } from 'vitest';
import { devicesBelow } from '../../native/block-devices.js';
import { trafficOfCards } from '../../native/network.js';
import { choose, settingsOf } from './choose.js';
import { topologyAt, topologyIn } from './topology.js';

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

// Each model has its physical cores, its NUMA nodes, and the node of each of its four drives.
test.each([
  ['a Dell R650 with two Xeon 6326', 32, 2, [0, 0, 1, 1], 32, '8-15,0-7,24-31,16-23'],
  ['an HPE DL380 with two Xeon 4314 and its drives on one socket', 32, 2, [1, 1, 1, 1], 32, '24-31,16-23,8-15,0-7'],
  ['a Supermicro with one EPYC 7543P in four nodes', 32, 4, [3, 2, 1, 0], 32, '24-31,16-23,8-15,0-7'],
  ['a Hetzner AX162 with one EPYC 9454P', 48, 1, [-1, -1, -1, -1], 48, undefined],
])('tune uses all cores of %s, and first those near each drive', (_, coresCount, nodesCount, driveNodes, shards, cores) => {
  const range = (length: number) => Array.from({ length }, (_, index) => index);
  const perNode = coresCount / nodesCount;
  const listOf = (node: number) =>
    [0, coresCount].map((first) => `${first + node * perNode}-${first + (node + 1) * perNode - 1}`);
  const siblingsOf = (core: number) => `${core % coresCount},${(core % coresCount) + coresCount}`;
  const diskAt = (index: number) => `devices/pci0000:0${index}/nvme/nvme${index}/nvme${index}n1`;
  write(
    Object.fromEntries([
      ...range(2 * coresCount).map((core) => [`devices/system/cpu/cpu${core}/topology/thread_siblings_list`, siblingsOf(core)]),
      ...range(nodesCount).map((node) => [`devices/system/node/node${node}/cpulist`, listOf(node).join()]),
      ...driveNodes.map((node, index) => [`${diskAt(index)}/device/numa_node`, `${node}`]),
    ]),
    Object.fromEntries(range(4).map((index) => [`dev/block/259:${index}`, `../../${diskAt(index)}`])),
  );
  const topologyOf = (index: number) => topologyIn(sys, range(2 * coresCount), `259:${index}`);
  const drive = { path: '/', disk: '', syncP50Us: 20, syncP99Us: 40, rate: 3000 };
  const choices = choose({
    ...{ coresCount: 2 * coresCount, memorySize: 256 * 2 ** 30, topology: topologyOf(0), io: 'uring', backgroundLoad: 0 },
    ...{ syncs: [], writes: [], segmentWriteDepths: [], preallocation: undefined },
    drives: range(4).map((index) => ({ ...drive, numaNode: topologyOf(index).diskNode })),
  });
  expect([settingsOf(choices)['shards'], settingsOf(choices)['cores']]).toEqual([shards, cores]);
});
