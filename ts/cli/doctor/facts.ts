// Gathers what `millrace doctor` knows about the machine and one data directory, from /proc, /sys and short probes in the native
// module. Synced writes are timed twice, with the cores idle and with the cores kept awake, which tells a slow drive from a CPU
// that wakes slowly from deep sleep.

import { existsSync, readdirSync, realpathSync } from 'node:fs';
import { availableParallelism, release } from 'node:os';
import { dirname, resolve } from 'node:path';
import { setImmediate as nextTick } from 'node:timers/promises';
import { devicesAt } from '../../native/block-devices.js';
import {
  type BindingDiskTimings,
  type BindingDiskWorkload,
  measureDisk,
  probeDirectory,
  probeSockets,
  probeUring,
} from '../../native/doctor.js';
import { tryReadText } from '../../native/system-files.js';
import { findMount, parseLimit, parseStatusNumber } from './proc.js';

/** Raw facts about this machine. verdicts.ts evaluates them. */
export type Facts = Readonly<Awaited<ReturnType<typeof gatherFacts>>>;

export interface SyncFact extends Pick<BindingDiskTimings, 'error' | 'p50Us' | 'p99Us' | 'count'> {
  readonly io: BindingDiskWorkload['io'];
  readonly areCoresAwake: boolean;
}

const syncProbeOptions = { method: 'synced', size: 4096, depth: 1, budgetMs: 600, countMax: 200 } as const;

export async function gatherFacts(data: string) {
  const dataDirectory = resolve(data);
  const probedDirectory = nearestExisting(dataDirectory);
  const uring = probeUring();
  const directory = probeDirectory(probedDirectory);
  const status = tryReadText('/proc/self/status') ?? '';
  const limits = tryReadText('/proc/self/limits') ?? '';
  return {
    kernel: release(),
    node: process.versions.node,
    coreCount: availableParallelism(),
    numaNodeCount: numaNodeCount(),
    clockSource: tryReadText('/sys/devices/system/clocksource/clocksource0/current_clocksource'),
    /** The transparent huge page mode: always, madvise or never. Undefined if the kernel has no support. */
    hugePages: selected(tryReadText('/sys/kernel/mm/transparent_hugepage/enabled')),
    uring,
    /** The socket backend that the Kafka listener would use. */
    sockets: probeSockets(),
    /** The value of kernel.io_uring_disabled. Undefined on kernels before 6.6, which lack it. */
    uringDisabled: numberIn(tryReadText('/proc/sys/kernel/io_uring_disabled')),
    /** 0: disabled, 1: strict, 2: filter (usually a container's profile). */
    seccompMode: parseStatusNumber(status, 'Seccomp'),
    openFiles: parseLimit(limits, 'Max open files'),
    memlock: parseLimit(limits, 'Max locked memory'),
    isRoot: process.geteuid?.() === 0,
    dataDirectory,
    /** Where the probes ran: the data directory, or its nearest existing ancestor. */
    probedDirectory,
    mount: findMount(tryReadText('/proc/self/mountinfo') ?? '', probedDirectory),
    /** The physical devices under the directory. Empty if the filesystem names none, as in a container's overlay. */
    devices: devicesAt(probedDirectory),
    directory,
    syncs: directory.error === '' ? await measureSyncs(probedDirectory, uring.error === '' ? 'uring' : 'fallback') : [],
  };
}

/** The real path of the directory, or of its nearest ancestor that exists. */
export function nearestExisting(path: string): string {
  return existsSync(path) ? realpathSync(path) : nearestExisting(dirname(path));
}

// Each measurement blocks this thread. Yield between them so that Ctrl-C is handled.
async function measureSyncs(path: string, io: BindingDiskWorkload['io']): Promise<readonly SyncFact[]> {
  const facts: SyncFact[] = [];
  for (const areCoresAwake of [false, true]) {
    await nextTick();
    const { error, p50Us, p99Us, count } = measureDisk(path, { io, areCoresAwake, ...syncProbeOptions });
    facts.push({ io, areCoresAwake, error, p50Us, p99Us, count });
  }
  return facts;
}

function numaNodeCount(): number {
  const nodes = '/sys/devices/system/node';
  return existsSync(nodes) ? readdirSync(nodes).filter((name) => /^node\d+$/.test(name)).length : 1;
}

// Extracts the selected value from a sysfs list such as `always [madvise] never`.
function selected(choices: string | undefined): string | undefined {
  return /\[(\w+)\]/.exec(choices ?? '')?.[1];
}

function numberIn(text: string | undefined): number | undefined {
  return text === undefined ? undefined : Number(text);
}
