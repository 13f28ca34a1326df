import { directoryRows } from './directory-verdicts.js';
import type { Facts } from './facts.js';
import { size } from './format.js';
import type { Limit } from './proc.js';
import { type Row, row } from './row.js';
import { serverRow } from './server-verdict.js';
import { syncRows } from './sync-verdicts.js';
import { uringRow } from './uring-verdict.js';

/** Evaluates the facts and returns every check, in the order in which an operator should fix them. Pure. */
export function evaluateChecks(facts: Facts): readonly Row[] {
  return [
    kernelRow(facts),
    serverRow(facts),
    uringRow(facts),
    socketsRow(facts),
    fetchRow(facts),
    pageCacheRow(facts),
    hugePagesRow(facts.hugePages),
    memlockRow(facts),
    openFilesRow(facts.openFiles),
    ...directoryRows(facts),
    ...syncRows(facts.syncs),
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
  return row(
    check,
    `${kind}: ${fallbackReason}`,
    'warn',
    'this works but uses more CPU per request; see the io_uring check above for the cause',
  );
}

// sendfile blocks on the device if pages are not cached, so it is used only when the kernel can report page cache residency.
function fetchRow({ directory }: Facts): Row {
  const check = 'fetch strategy';
  if (directory.error !== '' || directory.hasCachestat) return row(check, 'sendfile');
  const advice =
    'zero-copy fetch needs the cachestat system call; use Linux 6.5 or newer, and allow cachestat in any seccomp filter';
  return row(check, 'buffer', 'warn', advice);
}

// Allocating new page cache pages costs more CPU than all other work on a large batch.
function pageCacheRow({ directory }: Facts): Row {
  const check = 'large writes';
  if (directory.error !== '' || directory.pageCache === 'direct') return row(check, 'direct I/O (bypass the page cache)');
  if (directory.pageCache === 'dontcache') return row(check, 'dontcache (dropped from the page cache after writeback)');
  const advice = 'buffered writes use more CPU; Linux 6.14 or newer supports dontcache writes on ext4 and xfs';
  return row(check, 'buffered (through the page cache)', 'warn', advice);
}

// Device I/O is set up page by page, so huge pages make it cheaper. See decision 0023.
function hugePagesRow(mode: string | undefined): Row {
  const check = 'huge pages';
  if (mode === 'always' || mode === 'madvise') return row(check, mode);
  const advice =
    'without huge pages, writes use more CPU and virtual disks are slower; run echo madvise > /sys/kernel/mm/transparent_hugepage/enabled';
  return row(check, mode ?? 'none', 'warn', advice);
}

const registeredRecommended = 64 * 2 ** 20;

function memlockRow({ memlock, mayLockMemory, userLockedSize, uring }: Facts): Row {
  const limit = memlock === undefined ? 'unknown' : `${size(memlock.soft)} soft, ${size(memlock.hard)} hard`;
  const used = `${size(userLockedSize)} in use by this user's processes`;
  const value = `${limit}${mayLockMemory ? ', lifted by CAP_IPC_LOCK' : ''}; ${used}`;
  if (mayLockMemory || uring.error !== '' || uring.registeredSizeMax >= registeredRecommended) return row('memlock', value);
  const fits = uring.registeredSizeMax === 0 ? 'nothing' : size(uring.registeredSizeMax);
  const advice = `${fits} of ${size(registeredRecommended)} of ring memory can be registered with io_uring, and the rest runs unregistered; set LimitMEMLOCK=infinity (systemd) or ulimit -l unlimited`;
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
