// Turns the measurements of `millrace tune` into node settings, each with the reason that the command prints.
//
// A node has several "shards", each with one data thread. A shard syncs incoming records to its write-ahead "journal", and also
// writes them to the partitions' segment files. A "checkpoint" syncs the segments, which frees the journal's space. A "depth" is
// the number of writes in flight at once.

import { brokerSettings } from '../../model/config/broker-config.js';
import { formatCores } from '../../model/config/core-list.js';
import type { ProfileSettings } from '../../model/config/hardware-profile.js';
import { defaultMemory, defaultShards } from '../../model/config/sizing.js';
import { bestRate, ioChoice } from './backends.js';
import { type Choice, significanceRatio } from './choice.js';
import type { DepthPoint, Measurements, SyncPoint } from './measurements.js';
import type { Topology } from './topology.js';

const KiB = 1024;
const MiB = 2 ** 20;
const million = 1e6;

/**
 * Chooses settings from the measurements. Pure. Settings whose measurements are missing are omitted and keep their
 * defaults.
 */
export function choose(measurements: Measurements): readonly Choice[] {
  const { topology, memorySize, drives = [{ numaNode: topology.diskNode }] } = measurements;
  // Hyperthread siblings are left out, because they share the execution resources that a data thread needs.
  const coresCount = Math.min(topology.physicalCores.length, measurements.coresCount);
  const shards = defaultShards(
    coresCount,
    defaultMemory(memorySize, defaultShards(coresCount, Infinity, drives.length)),
    drives.length,
  );
  const segmentRate = bestRate(measurements.writes, 'segment writes');
  return [
    shardsChoice(topology, shards, drives.length, coresCount),
    coresChoice(
      topology,
      drives.map(({ numaNode }) => numaNode),
      shards,
    ),
    { setting: 'memory', reason: 'the default follows the RAM and the number of shards' },
    journalChoice(segmentRate),
    ...depthChoice('journal-writes-max', journalWriteDepths(measurements.syncs)),
    ...groupCommitSizeChoice(measurements.syncs),
    ioChoice(measurements.writes),
    ...depthChoice('segment-writes-max', measurements.segmentWriteDepths),
    ...reserveChoice(measurements, segmentRate),
    ...socketChoices,
  ];
}

export function settingsOf(choices: readonly Choice[]): ProfileSettings {
  return Object.fromEntries(choices.flatMap(({ setting, value }) => (value === undefined ? [] : [[setting, value]])));
}

export function reasonsOf(choices: readonly Choice[]): Readonly<Record<string, string>> {
  return Object.fromEntries(choices.map(({ setting, reason }) => [setting, reason]));
}

function shardsChoice({ physicalCores }: Topology, shards: number, drivesCount: number, coresCount: number): Choice {
  const cores = coresCount < physicalCores.length ? `the cgroup's quota of ${coresCount} cores` : `${coresCount} cores`;
  const rule =
    drivesCount > 1 ? `the same number for each of ${drivesCount} drives` : 'leaving one for the kernel and the cluster thread';
  return { setting: 'shards', value: shards, reason: `${cores}, ${rule}` };
}

/** Gives each drive's shards the cores of its own NUMA node first. The shards that find none there get the cores that are left. */
function coresChoice(
  { numaNodes, physicalCores }: Topology,
  driveNodes: readonly (number | undefined)[],
  shards: number,
): Choice {
  if (numaNodes.length < 2 || physicalCores.length < shards)
    return { setting: 'cores', reason: 'no cores are closer to the disk than others, so thread placement is left to the kernel' };
  // The kernel does most of its own work on the first core, so the cores are taken from the end.
  const free = new Set(physicalCores.toReversed());
  const take = (count: number, allowed: readonly number[]) => {
    const taken = [...free].filter((core) => allowed.includes(core)).slice(0, count);
    for (const core of taken) free.delete(core);
    return taken;
  };
  const perDrive = shards / driveNodes.length;
  const near = driveNodes.map((at) => take(perDrive, numaNodes.find(({ node }) => node === at)?.cores ?? []));
  const cores = near.flatMap((own) => [...own, ...take(perDrive - own.length, physicalCores)].sort((one, other) => one - other));
  const reason = `one core for each shard, of which ${near.flat().length} are on the NUMA node of their shard's drive`;
  return { setting: 'cores', value: formatCores(cores), reason };
}

/** The default limit on journal data that a restart has to replay. */
const replayLimit = 128 * MiB;

/**
 * Acks stall when the journal is full. It must hold the replay limit plus the data that arrives while a checkpoint syncs
 * the segments.
 */
function journalChoice(rate: number): Choice {
  const size = 2 ** Math.ceil(Math.log2(replayLimit + (rate * million) / 2));
  const value = `${Math.min(Math.max(size, 256 * MiB), 1024 * MiB) / MiB}MiB`;
  return { setting: 'journal', value, reason: `the replay limit plus half a second of writes at ${Math.round(rate)} MB/s` };
}

/** The candidates are two to four concurrent journal writes (durability.md rule 24). More would not raise the throughput. */
function journalWriteDepths(syncs: readonly SyncPoint[]): readonly DepthPoint[] {
  const points = syncs.filter(({ size, depth }) => size === 256 * KiB && depth >= 2 && depth <= 4);
  return points.map(({ depth, size, countPerSecond }) => ({ depth, rate: (countPerSecond * size) / million }));
}

/** Keeps the default number of writes in flight unless another is significantly faster. */
function depthChoice(setting: 'journal-writes-max' | 'segment-writes-max', points: readonly DepthPoint[]): readonly Choice[] {
  const best = Math.max(0, ...points.map(({ rate }) => rate));
  const good = points.filter(({ rate }) => rate >= best * significanceRatio).map(({ depth }) => depth);
  const [value] = good;
  if (value === undefined) return [];
  const rates = points.map(({ depth, rate }) => `${depth}: ${Math.round(rate)}`).join(', ');
  const reason = `MB/s for 256 KiB writes, by queue depth: ${rates}`;
  return [good.includes(brokerSettings[setting].default) ? { setting, reason } : { setting, value, reason }];
}

/**
 * Chooses the minimum group commit size. A journal write has a fixed cost and a cost per byte. At twice the size where the
 * two are equal, the fixed cost is a third of the total, so waiting for more data gains little.
 */
function groupCommitSizeChoice(syncs: readonly SyncPoint[]): readonly Choice[] {
  const timeOf = (size: number) => syncs.find((point) => point.size === size && point.depth === 1 && !point.areCoresAwake)?.p50Us;
  const small = timeOf(4096);
  const large = timeOf(256 * 1024);
  if (small === undefined || large === undefined || large <= small) return [];
  const fixedCostBytes = (small / (large - small)) * (256 * 1024 - 4096);
  const size = 2 ** Math.round(Math.log2(2 * fixedCostBytes));
  const defaultSize = 128 * 1024;
  const reason = `the fixed cost of a journal write equals that of ${Math.round(fixedCostBytes / 1024)} KiB of data`;
  // The curve is flat, so anything from half to double the default performs the same.
  if (size >= defaultSize / 2 && size <= defaultSize * 2)
    return [{ setting: 'journal-write-size-min', reason: `${reason}; the default of 128 KiB fits` }];
  return [{ setting: 'journal-write-size-min', value: `${Math.min(Math.max(size, 16 * 1024), MiB) / 1024}KiB`, reason }];
}

const defaultReserve = 16 * MiB;

/**
 * Chooses the preallocation size. The next preallocation starts when a quarter of the previous one is left
 * (storage/append.rs). That quarter must last until it completes, or appends stall.
 */
function reserveChoice({ preallocation }: Measurements, rate: number): readonly Choice[] {
  if (preallocation === undefined || rate === 0) return [];
  // 1 MB/s is one byte per microsecond.
  const growth = rate * preallocation.p99Us;
  const setting = 'segment-preallocate-max';
  const reason = `preallocation takes ${Math.round(preallocation.p99Us)} µs at p99, during which a segment grows by up to ${Math.ceil(growth / KiB)} KiB`;
  if (growth * 4 <= defaultReserve) return [{ setting, reason: `${reason}; a quarter of the default covers that` }];
  const size = Math.min(2 ** Math.ceil(Math.log2(growth * 4)), brokerSettings['segment-preallocate-max'].max);
  return [{ setting, value: `${size / MiB}MiB`, reason: `${reason}; a quarter of this size must cover that` }];
}

/** Settings whose default is best on every machine measured so far. */
const socketChoices: readonly Choice[] = [
  {
    setting: 'socket.receive.buffer.bytes',
    reason: 'the kernel autotunes the buffer of each connection, and setting a size disables that',
  },
  { setting: 'socket.send.buffer.bytes', reason: 'same as for the receive buffer' },
];
