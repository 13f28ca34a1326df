// Formats the measurements and the chosen settings of `millrace tune` and `millrace qualify` for people.

import type { NetworkCard } from '../../native/network.js';
import { columns } from '../client/columns.js';
import { microseconds } from '../doctor/format.js';
import { backendNames, betterBackend, ioChoice } from './backends.js';
import type { Choice } from './choice.js';
import { type DrivePoint, type Measurements, type SyncPoint, writeKinds } from './measurements.js';

const million = 1e6;

type Row = readonly [subject: string, text: string];

export function rowsText(rows: readonly Row[]): string {
  const width = Math.max(...rows.map(([name]) => name.length));
  return rows.map(([name, text]) => `  ${name.padEnd(width)}  ${text}\n`).join('');
}

/** Formats the measurements, one row per subject. */
export function measurementRows(measurements: Measurements): readonly Row[] {
  const { topology } = measurements;
  const nodes = topology.numaNodes.length;
  return [
    [
      'cores',
      `${topology.physicalCores.length}, ${nodes} NUMA ${nodes === 1 ? 'node' : 'nodes'}; other programs used ${measurements.backgroundLoad.toFixed(1)} cores`,
    ],
    ...syncRows(measurements.syncs),
    ...backendRows(measurements),

    ...(measurements.drives ?? []).map((drive) => [`drive ${drive.disk}`, driveText(drive)] as const),
    ['network', nicsText(topology.nics)],
  ];
}

function driveText({ path, syncP50Us, syncP99Us = 0, rate: written }: DrivePoint): string {
  const sync = syncP50Us === undefined ? 'failed' : `${microseconds(syncP50Us)} (p99 ${microseconds(syncP99Us)})`;
  return `${path}: sync ${sync}, segments ${written === undefined ? 'failed' : rate(written)}`;
}

/** Compares the I/O backends for each kind of write, and ends with the one to use. */
export function backendRows({ writes }: Measurements): readonly Row[] {
  const rows = writeKinds.map((kind): Row => {
    const points = writes.filter((point) => point.kind === kind);
    const figures = points.map((point) => `${backendNames[point.io]} ${rate(point.rate)} at ${point.cpu.toFixed(2)} CPU s/GB`);
    const better = betterBackend(writes, kind);
    const verdict = better === undefined ? 'about equal' : `${backendNames[better]} is better`;
    return [kind, points.length < 2 ? (figures[0] ?? 'failed') : `${figures.join(', ')}: ${verdict}`];
  });
  return [...rows, ['I/O backend', ioChoice(writes).reason]];
}

/** The latency of a single synced write, and throughput by queue depth. */
function syncRows(points: readonly SyncPoint[]): readonly Row[] {
  if (points.length === 0) return [];
  const single = points.filter(({ size, depth }) => size === 4096 && depth === 1);
  const latencies = single.map(({ areCoresAwake, p50Us, p99Us }) => {
    return `${areCoresAwake ? 'cores busy' : 'cores idle'} ${microseconds(p50Us)} (p99 ${microseconds(p99Us)})`;
  });
  const large = points.filter(({ size }) => size === 256 * 1024);
  const rates = large.map(({ depth, countPerSecond, size }) => `${depth}: ${rate((countPerSecond * size) / million)}`);
  return [['syncs', `4 KiB ${latencies.join(', ')}; 256 KiB by queue depth ${rates.join(', ')}`]];
}

function nicsText(nics: readonly NetworkCard[]): string {
  const text = ({ name, speed, driver, packetSizeMax, receiveQueues, sendQueues }: NetworkCard) => {
    const speedText = speed === undefined ? 'speed unknown' : `${(speed * 8) / 1e9} Gbit/s`;
    return `${name} (${driver ?? 'no driver'}): ${speedText}, MTU ${packetSizeMax}, ${receiveQueues} RX and ${sendQueues} TX queues`;
  };
  return nics.length === 0 ? 'no network interface is up' : nics.map(text).join('; ');
}

export function choicesText(choices: readonly Choice[]): string {
  const rows = choices.map(({ setting, value = 'default', reason }) => [setting, String(value), reason]);
  return columns(['setting', 'value', 'reason'], rows).replaceAll(/^(?=.)/gm, '  ');
}

function rate(value: number): string {
  return value >= 1000 ? `${(value / 1000).toFixed(1)} GB/s` : `${Math.round(value)} MB/s`;
}
