// The checks of `millrace doctor` for the machine. Each turns measured facts (facts.ts) into a row of the report: ok, a warning,
// or a failure that would keep a node from running, with advice. They do no I/O, so tests can pass in any machine's facts.

import { directoryRows } from './directory-verdicts.js';
import type { Facts, SyncFact } from './facts.js';
import { microseconds, type Row, row, size } from './format.js';
import type { Limit } from './proc.js';

/** Roughly one tick of a 250 Hz kernel. A sync this slow was probably waiting for the scheduler rather than the device. */
const slowUs = 3_000;
const fewSamples = 20;

function syncRow(sync: SyncFact, all: readonly SyncFact[]): Row {
  const check = `sync (cores ${sync.areCoresAwake ? 'busy' : 'idle'})`;
  if (sync.error !== '') return row(check, sync.error, 'warn', 'a synced write failed; check the kernel log for drive errors');
  const few = sync.count < fewSamples ? `, only ${sync.count} samples` : '';
  const value = `p50 ${microseconds(sync.p50Us)}, p99 ${microseconds(sync.p99Us)} (${sync.io}${few})`;
  return sync.p50Us < slowUs ? row(check, value) : row(check, value, 'warn', slowSyncAdvice(all));
}

function slowSyncAdvice(all: readonly SyncFact[]): string {
  if (all.some(({ error, p50Us, areCoresAwake }) => areCoresAwake && error === '' && p50Us < slowUs)) {
    return 'CPU cores enter deep sleep states between syncs; use tuned-adm profile latency-performance, or boot with idle=poll';
  }
  return 'this device is slow to sync; an NVMe drive with power-loss protection syncs in well under 100 µs';
}

const uringCheck = 'io_uring';
const fallbackNotice = 'the node falls back to a thread pool, which is slower';

function uringRow(facts: Facts): Row {
  const { uring } = facts;
  if (uring.error !== '')
    return row(uringCheck, `not usable: ${uring.error}`, 'warn', `${fallbackNotice}; ${explainUnavailable(facts)}`);
  const { hasSingleIssuer, hasDeferTaskrun } = uring;
  if (hasSingleIssuer && hasDeferTaskrun) return row(uringCheck, 'usable with SINGLE_ISSUER, DEFER_TASKRUN');
  const value = `usable${hasSingleIssuer ? ' with SINGLE_ISSUER' : ''}${hasDeferTaskrun ? ' with DEFER_TASKRUN' : ''}`;
  return row(uringCheck, value, 'warn', 'upgrade to Linux 6.1 or newer for both SINGLE_ISSUER and DEFER_TASKRUN');
}

// Explains why io_uring is unavailable, checking the most specific causes first. A seccomp filter rejects the system call
// before the kernel enters it.
function explainUnavailable({ uringDisabled, seccompMode, kernel }: Facts): string {
  if (uringDisabled === 2) return 'kernel.io_uring_disabled is 2; run sysctl -w kernel.io_uring_disabled=0';
  if (uringDisabled === 1)
    return 'kernel.io_uring_disabled is 1; set it to 0, or add this user to the group in kernel.io_uring_group';
  if (seccompMode === 2)
    return 'a seccomp filter is active (usually a container profile); allow io_uring_setup, io_uring_enter and io_uring_register';
  return `kernel ${kernel} may have been built without CONFIG_IO_URING`;
}

/**
 * Evaluates the facts and returns every check, in the order in which an operator should fix them. The machine's own checks use
 * the facts that were gathered with the first data directory.
 */
export function evaluateChecks(facts: Facts, ...furtherDrives: readonly Facts[]): readonly Row[] {
  return [
    kernelRow(facts),
    uringRow(facts),
    socketsRow(facts),
    fetchRow(facts),
    hugePagesRow(facts.hugePages),
    memlockRow(facts),
    openFilesRow(facts.openFiles),
    ...[facts, ...furtherDrives].flatMap((drive) => [
      ...directoryRows(drive),
      ...drive.syncs.map((sync) => syncRow(sync, drive.syncs)),
    ]),
    clockRow(facts.clockSource),
    coresRow(facts),
  ];
}

export function canRun(rows: readonly Row[]): boolean {
  return rows.every(({ verdict }) => verdict !== 'fail');
}

function kernelRow({ kernel, node }: Facts): Row {
  const value = `Linux ${kernel}, Node ${node}`;
  const [major = 0, minor = 0] = kernel.split('.').map(Number);
  const isRecent = major > 6 || (major === 6 && minor >= 1);
  return isRecent
    ? row('kernel', value)
    : row('kernel', value, 'warn', 'Linux 6.1 or newer reduces the CPU cost of io_uring (DEFER_TASKRUN)');
}

function socketsRow({ sockets: { error, kind, fallbackReason } }: Facts): Row {
  const check = 'Kafka sockets';
  if (error !== '')
    return row(check, error, 'fail', "cannot create sockets for Kafka clients; check this process's permissions and sandbox");
  if (fallbackReason === '') return row(check, kind);
  const advice = 'this works but uses more CPU per request; see the io_uring check above for the cause';
  return row(check, `${kind}: ${fallbackReason}`, 'warn', advice);
}

// sendfile blocks on the device if pages are not cached, so it is used only when the kernel can report page cache residency.
function fetchRow({ directory }: Facts): Row {
  const check = 'reads of old data';
  if (directory.error !== '' || directory.hasCachestat) return row(check, 'sendfile');
  const advice =
    'zero-copy fetch needs the cachestat system call; use Linux 6.5 or newer, and allow cachestat in any seccomp filter';
  return row(check, 'copied through memory', 'warn', advice);
}

// Device I/O is set up page by page, so huge pages make it cheaper. See decision 0023.
function hugePagesRow(mode: string | undefined): Row {
  const check = 'huge pages';
  if (mode === 'always' || mode === 'madvise') return row(check, mode);
  const advice =
    'without huge pages, writes use more CPU and virtual disks are slower; run echo madvise > /sys/kernel/mm/transparent_hugepage/enabled';
  return row(check, mode ?? 'none', 'warn', advice);
}

// The same condition as `may_lock_memory` in native/src/io/disk/uring/ring.rs.
function memlockRow({ memlock, isRoot, uring }: Facts): Row {
  const value = memlock === undefined ? 'unknown' : `${size(memlock.soft)} soft, ${size(memlock.hard)} hard`;
  if (isRoot || uring.error !== '' || memlock?.soft === Number.POSITIVE_INFINITY) return row('memlock', value);
  const advice =
    'write buffers are not registered with io_uring, which costs slightly more CPU; set LimitMEMLOCK=infinity (systemd) or ulimit -l unlimited';
  return row('memlock', value, 'warn', advice);
}

const openFilesRecommended = 65_536;

// Only the hard limit matters, because Node raises its soft limit to it at startup.
function openFilesRow(limit: Limit | undefined): Row {
  if (limit === undefined) return row('open files', 'unknown');
  const value = `${limit.soft} soft, ${limit.hard} hard`;
  if (limit.hard >= openFilesRecommended) return row('open files', value);
  const advice = `each connection needs a file descriptor; set LimitNOFILE=${openFilesRecommended} (systemd) or ulimit -n ${openFilesRecommended}`;
  return row('open files', value, 'warn', advice);
}

// Reading these clocks takes a device access instead of a CPU instruction.
const slowClocks = ['hpet', 'acpi_pm', 'jiffies', 'refined-jiffies', 'pit'];

function clockRow(clockSource: string | undefined): Row {
  if (clockSource === undefined) return row('clock source', 'unknown');
  if (!slowClocks.includes(clockSource)) return row('clock source', clockSource);
  const advice =
    'this clock source is slow to read; boot with clocksource=tsc, or with tsc=reliable if the kernel rejected the TSC';
  return row('clock source', clockSource, 'warn', advice);
}

function coresRow({ coreCount, numaNodeCount }: Facts): Row {
  const value = `${coreCount} cores, ${numaNodeCount} NUMA ${numaNodeCount === 1 ? 'node' : 'nodes'}`;
  if (coreCount < 2)
    return row('cores', value, 'warn', 'the gateway and the shard share one core; two or more cores keep ack latency steady');
  if (numaNodeCount === 1) return row('cores', value);
  return row('cores', value, 'warn', 'run one Millrace node per NUMA node: numactl --cpunodebind=N --membind=N millrace …');
}
