import type { SyncFact } from './facts.js';
import { microseconds } from './format.js';
import { type Row, row } from './row.js';

const methodNames = { linked: 'write → fdatasync', dsync: 'RWF_DSYNC' } as const;
/** Roughly one tick of a 250 Hz kernel. A sync this slow was probably waiting for the scheduler rather than the device. */
const slowUs = 3_000;
const fewSamples = 20;

/**
 * One row per sync method and CPU state. The faster method varies by machine, so both are shown and `millrace tune` picks
 * one.
 */
export function syncRows(syncs: readonly SyncFact[]): readonly Row[] {
  return syncs.map((sync) => syncRow(sync, syncs));
}

function syncRow(sync: SyncFact, all: readonly SyncFact[]): Row {
  const check = `sync (cores ${sync.areCoresAwake ? 'busy' : 'idle'})`;
  const method = methodNames[sync.method];
  if (sync.error !== '') return row(check, `${method}: ${sync.error}`, 'warn', 'the node would use the other sync method');
  const few = sync.count < fewSamples ? `, only ${sync.count} samples` : '';
  const value = `${method}: p50 ${microseconds(sync.p50Us)}, p99 ${microseconds(sync.p99Us)} (${sync.io}${few})`;
  return sync.p50Us < slowUs ? row(check, value) : row(check, value, 'warn', slowSyncAdvice(sync, all));
}

function slowSyncAdvice(sync: SyncFact, all: readonly SyncFact[]): string {
  const usable = all.filter(({ error, p50Us }) => error === '' && p50Us < slowUs);
  if (usable.some(({ method, areCoresAwake }) => method === sync.method && areCoresAwake && !sync.areCoresAwake)) {
    return 'CPU cores enter deep sleep states between syncs; use tuned-adm profile latency-performance, or boot with idle=poll';
  }
  const other = usable.find(({ method }) => method !== sync.method);
  if (other !== undefined) return `${methodNames[other.method]} is faster here; millrace tune will select it`;
  return 'this device is slow to sync; an NVMe drive with power-loss protection syncs in well under 100 µs';
}
