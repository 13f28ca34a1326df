// Loaded into every thread of a node by bench/counts/threads.ts. For each data thread it reports the memory allocated on
// the JavaScript heap and by Millrace's native code.
import { readFileSync, renameSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { GCProfiler, getHeapSpaceStatistics } from 'node:v8';
import { isMainThread, threadId } from 'node:worker_threads';

const reportIntervalMs = 500;

function startProfiler(): GCProfiler {
  const profiler = new GCProfiler();
  profiler.start();
  return profiler;
}

/**
 * Objects are allocated in the young generation. The other spaces also grow when V8 compiles code, and are reported in steps of
 * 256 KiB, which would add more than half a KiB per batch to a short workload at random.
 */
function youngSizeOf(spaces: readonly { readonly spaceName: string; readonly spaceUsedSize: number }[]): number {
  return spaces.filter(({ spaceName }) => spaceName.startsWith('new_')).reduce((sum, space) => sum + space.spaceUsedSize, 0);
}

function currentYoungSize(): number {
  return youngSizeOf(
    getHeapSpaceStatistics().map((space) => ({ spaceName: space.space_name, spaceUsedSize: space.space_used_size })),
  );
}

/**
 * Meters heap allocation. The usage before a collection, minus what the previous collection left, was allocated between the
 * two.
 */
function meterHeap(): () => number {
  let [allocated, used, profiler] = [0, currentYoungSize(), startProfiler()];
  return () => {
    const { statistics } = profiler.stop();
    profiler = startProfiler();
    for (const { beforeGC, afterGC } of statistics) {
      allocated += youngSizeOf(beforeGC.heapSpaceStatistics) - used;
      used = youngSizeOf(afterGC.heapSpaceStatistics);
    }
    const now = currentYoungSize();
    allocated += now - used;
    used = now;
    return allocated;
  };
}

/**
 * Returns this thread's counters from native-meter.c: calls, bytes, and the start and end address of the code whose calls
 * are counted.
 */
function nativeCounts(meter: string): Float64Array {
  const module = { exports: new ArrayBuffer(0) };
  process.dlopen(module, meter);
  return new Float64Array(module.exports);
}

/** Returns the address range of the Millrace addon, or an empty array if it is not loaded yet. */
function addonAddressRange(): readonly number[] {
  const lines = readFileSync('/proc/self/maps', 'utf8').split('\n');
  const parts = lines.filter((line) => line.endsWith('/millrace.node')).map((line) => line.split(/[- ]/, 2));
  const ends = parts.flat().map((address) => Number.parseInt(address, 16));
  return ends.length === 0 ? [] : [Math.min(...ends), Math.max(...ends)];
}

function reportCounts(directory: string, nativeMeter: string): void {
  const file = join(directory, `${process.pid}-${threadId}`);
  const [heap, native] = [meterHeap(), nativeCounts(nativeMeter)];
  setInterval(() => {
    const time = Date.now();
    const [calls = 0, bytes] = native;
    // Report nothing until a call has been counted. Otherwise a broken meter would look like an improvement.
    if (calls === 0) return native.set(addonAddressRange(), 2);
    // Write and rename, so that a reader never sees a partial file.
    writeFileSync(`${file}.new`, JSON.stringify({ time, heap: heap(), calls, bytes }));
    renameSync(`${file}.new`, file);
  }, reportIntervalMs).unref();
}

const parameters = new URL(import.meta.url).searchParams;
if (!isMainThread) reportCounts(parameters.get('directory') ?? '.', parameters.get('native') ?? '');
