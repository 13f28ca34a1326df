import { brokerSettings } from '../../model/config/broker-config.js';
import { formatCores } from '../../model/config/core-list.js';
import type { ProfileSettings } from '../../model/config/hardware-profile.js';
import { defaultMemory, defaultShards } from '../../model/config/sizing.js';
import { type Choice, significanceRatio } from './choice.js';
import { directAppendChoice, reserveChoice, segmentWritesChoice } from './choose-segments.js';
import type { Measurements, SegmentWritePoint, StorePoint, SyncMethod, SyncPoint } from './measurements.js';
import type { Topology } from './topology.js';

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
  const sync = chooseSync(measurements.syncs);
  return [
    shardsChoice(measurements.topology, shards, drivesCount, coresCount < localCores.length ? coresCount : undefined),
    coresChoice(measurements.topology, localCores, shards),
    memoryChoice(measurements, shards),
    journalChoice(measurements.segmentWrites),
    ...sync,
    ...journalWritesChoice(measurements.syncs, chosenSyncMethod(sync)),
    ...groupCommitSizeChoice(measurements.syncs, chosenSyncMethod(sync)),
    ...directAppendChoice(measurements.directAppends),
    ...ioChoice(measurements.ioBackends),
    ...pageCacheChoice(measurements.segmentWrites),
    ...segmentWritesChoice(measurements.segmentWriteDepths),
    ...reserveChoice(measurements),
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

function memoryChoice({ memorySize }: Measurements, shards: number): Choice {
  const value = `${Math.floor(defaultMemory(memorySize, shards) / MiB)}MiB`;
  return { setting: 'memory', value, reason: 'the default for this RAM and number of shards' };
}

/** The default limit on journal data that a restart has to replay. */
const replayLimit = 128 * MiB;

/**
 * Acks stall when the journal is full. It must hold the replay limit plus the data that arrives while a checkpoint syncs
 * the segments.
 */
function journalChoice(segmentWrites: readonly SegmentWritePoint[]): Choice {
  const rate = Math.max(0, ...segmentWrites.map(({ rate }) => rate)) * million;
  const size = 2 ** Math.ceil(Math.log2(replayLimit + rate / 2));
  const value = `${Math.min(Math.max(size, 256 * MiB), 1024 * MiB) / MiB}MiB`;
  return {
    setting: 'journal',
    value,
    reason: `the replay limit plus half a second of writes at ${Math.round(rate / million)} MB/s`,
  };
}

/** Rates each sync method by the worse of its latencies with idle and with busy cores, because both occur in production. */
function chooseSync(syncs: readonly SyncPoint[]): readonly Choice[] {
  const worst = (method: SyncMethod) => {
    const single = syncs.filter((point) => point.method === method && point.depth === 1 && point.size === 4096);
    return single.length === 0 ? Number.POSITIVE_INFINITY : Math.max(...single.map(({ p50Us }) => p50Us));
  };
  const linked = worst('linked');
  const dsync = worst('dsync');
  if (linked === Number.POSITIVE_INFINITY && dsync === linked) return [];
  const value = dsync < linked * significanceRatio ? 'dsync' : 'linked';
  const text = (us: number) => (us === Number.POSITIVE_INFINITY ? 'unsupported' : `${Math.round(us)} µs`);
  return [
    {
      setting: 'sync',
      value,
      reason: `write + fdatasync ${text(linked)}, RWF_DSYNC ${text(dsync)} (the worse of idle and busy cores)`,
    },
  ];
}

function chosenSyncMethod(sync: readonly Choice[]): SyncMethod {
  return sync[0]?.value === 'dsync' ? 'dsync' : 'linked';
}

/** Chooses two to four concurrent journal writes (durability.md rule 24). More would only affect latency, not throughput. */
function journalWritesChoice(syncs: readonly SyncPoint[], method: SyncMethod): readonly Choice[] {
  const points = syncs.filter(
    (point) => point.method === method && point.size === 256 * 1024 && point.depth >= 2 && point.depth <= 4,
  );
  const best = Math.max(0, ...points.map(({ countPerSecond }) => countPerSecond));
  const good = points.filter(({ countPerSecond }) => countPerSecond >= best * significanceRatio);
  const chosen = good.find(({ depth }) => depth === brokerSettings['journal-writes-max'].default) ?? good[0];
  if (chosen === undefined) return [];
  const rates = points.map(({ depth, countPerSecond, size }) => `${depth}: ${Math.round((countPerSecond * size) / million)}`);
  return [
    {
      setting: 'journal-writes-max',
      value: chosen.depth,
      reason: `MB/s for 256 KiB journal writes, by queue depth: ${rates.join(', ')}`,
    },
  ];
}

/**
 * Chooses the minimum group commit size. A journal write has a fixed cost and a cost per byte. At twice the size where the
 * two are equal, the fixed cost is a third of the total, so waiting for more data gains little.
 */
function groupCommitSizeChoice(syncs: readonly SyncPoint[], method: SyncMethod): readonly Choice[] {
  const timeOf = (size: number) =>
    syncs.find((point) => point.method === method && point.size === size && point.depth === 1 && !point.areCoresAwake)?.p50Us;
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

function ioChoice(ioBackends: readonly StorePoint[]): readonly Choice[] {
  const [uring, threads] = (['uring', 'fallback'] as const).map((io) => ioBackends.find((point) => point.io === io));
  if (threads === undefined) return [];
  if (uring === undefined) return [{ setting: 'io', reason: 'io_uring is unavailable, which the node detects automatically' }];
  const text = ({ rate, cpu }: StorePoint) => `${Math.round(rate)} MB/s at ${cpu.toFixed(2)} CPU seconds per GB`;
  const reason = `io_uring ${text(uring)}, thread pool ${text(threads)}`;
  const areThreadsBetter = uring.rate < threads.rate * significanceRatio && threads.cpu < uring.cpu;
  return areThreadsBetter
    ? [{ setting: 'io', value: 'fallback', reason }]
    : [{ setting: 'io', reason: `${reason}; no reason to change it` }];
}

/** Settings whose default is best on every machine measured so far. */
const socketChoices: readonly Choice[] = [
  {
    setting: 'socket.receive.buffer.bytes',
    reason: 'the kernel autotunes the buffer of each connection, and setting a size disables that',
  },
  { setting: 'socket.send.buffer.bytes', reason: 'same as for the receive buffer' },
];

function pageCacheChoice(segmentWrites: readonly SegmentWritePoint[]): readonly Choice[] {
  const fastest = Math.max(0, ...segmentWrites.map(({ rate }) => rate));
  const fastEnough = segmentWrites.filter(({ rate }) => rate >= fastest / 4);
  const least = Math.min(...fastEnough.map(({ cpu }) => cpu));
  // Of the modes with similar CPU cost, take the first in the node's own order of preference.
  const cheapest = fastEnough.find(({ cpu }) => cpu * significanceRatio <= least);
  if (cheapest === undefined) return [];
  const costs = segmentWrites.map(({ use, cpu, rate }) => `${use} ${cpu.toFixed(2)} at ${Math.round(rate)} MB/s`).join(', ');
  return [{ setting: 'page-cache', value: cheapest.use, reason: `CPU seconds per GB: ${costs}` }];
}
