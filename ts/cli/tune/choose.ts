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
  const localCores = coresNearDisk(measurements.topology);
  const coresCount = Math.min(localCores.length, measurements.coresCount);
  const shardLimit = defaultShards(coresCount, defaultMemory(measurements.memorySize, defaultShards(coresCount)));
  const drivesCount = measurements.drives?.length ?? 1;
  const shards = drivesCount * Math.max(1, Math.floor(shardLimit / drivesCount));
  const segmentRate = bestRate(measurements.writes, 'segment writes');
  return [
    shardsChoice(measurements.topology, shards, drivesCount, coresCount < localCores.length ? coresCount : undefined),
    coresChoice(measurements.topology, localCores, shards),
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

/**
 * The physical cores on the disk's NUMA node. Hyperthread siblings are excluded, because they share the execution resources
 * that a data thread needs.
 */
function coresNearDisk({ physicalCores, numaNodes, diskNode }: Topology): readonly number[] {
  const node = numaNodes.length < 2 ? undefined : (numaNodes.find(({ node }) => node === diskNode) ?? numaNodes[0]);
  return node === undefined ? physicalCores : physicalCores.filter((core) => node.cores.includes(core));
}

function shardsChoice(
  { physicalCores, numaNodes }: Topology,
  shards: number,
  drivesCount: number,
  quota: number | undefined,
): Choice {
  const perDrive = drivesCount > 1 ? `, and the same number for each of ${drivesCount} drives` : '';
  const cores = numaNodes.length < 2 ? `${physicalCores.length} cores` : `the cores of one of ${numaNodes.length} NUMA nodes`;
  const where = quota === undefined ? cores : `the cgroup's quota of ${quota} cores`;
  return { setting: 'shards', value: shards, reason: `${where}, leaving one for the kernel and the cluster thread${perDrive}` };
}

function coresChoice({ numaNodes, diskNode, nics }: Topology, localCores: readonly number[], shards: number): Choice {
  if (numaNodes.length < 2 || localCores.length < 2)
    return {
      setting: 'cores',
      reason: 'no cores are closer to the disk than others, so thread placement is left to the kernel',
    };
  const remoteNic = nics.find(({ numaNode }) => numaNode !== undefined && diskNode !== undefined && numaNode !== diskNode);
  const nicNote =
    remoteNic === undefined
      ? ''
      : `, ${remoteNic.name} is on node ${remoteNic.numaNode}; disk latency matters more than network locality`;
  const reason =
    diskNode === undefined ? 'keeps all ring memory on one NUMA node' : `the disk is on NUMA node ${diskNode}${nicNote}`;
  return { setting: 'cores', value: formatCores(localCores.slice(-shards)), reason };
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
