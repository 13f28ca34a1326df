// Loaded into every thread of a node (bench/counts/threads.ts): how many turns the event loop of a thread that carries data has made, and
// how much the thread has allocated, in its JavaScript heap and in the product's native code.
import { readFileSync, renameSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { GCProfiler, getHeapStatistics } from 'node:v8';
import { isMainThread, threadId } from 'node:worker_threads';

const tellMs = 500;

function startProfiler(): GCProfiler {
  const profiler = new GCProfiler();
  profiler.start();
  return profiler;
}

/** What was in use before a collection, less what was left by the one before, was allocated between them. */
function meterHeap(): () => number {
  let [allocated, used, profiler] = [0, getHeapStatistics().used_heap_size, startProfiler()];
  return () => {
    const { statistics } = profiler.stop();
    profiler = startProfiler();
    for (const { beforeGC, afterGC } of statistics) {
      allocated += beforeGC.heapStatistics.usedHeapSize - used;
      used = afterGC.heapStatistics.usedHeapSize;
    }
    const now = getHeapStatistics().used_heap_size;
    allocated += now - used;
    used = now;
    return allocated;
  };
}

/** As native-meter.c has them for this thread: calls, bytes, and from where to where the code lies whose calls count. */
function nativeCounts(meter: string): Float64Array {
  const module = { exports: new ArrayBuffer(0) };
  process.dlopen(module, meter);
  return new Float64Array(module.exports);
}

/** Nothing before the product has loaded it. */
function placeOfAddon(): readonly number[] {
  const lines = readFileSync('/proc/self/maps', 'utf8').split('\n');
  const parts = lines.filter((line) => line.endsWith('/millrace.node')).map((line) => line.split(/[- ]/, 2));
  const ends = parts.flat().map((address) => Number.parseInt(address, 16));
  return ends.length === 0 ? [] : [Math.min(...ends), Math.max(...ends)];
}

function tellCounts(directory: string, nativeMeter: string): void {
  const file = join(directory, `${process.pid}-${threadId}`);
  const [heap, native] = [meterHeap(), nativeCounts(nativeMeter)];
  setInterval(() => {
    const time = Date.now();
    const [calls = 0, bytes] = native;
    // Who has counted nothing yet has nothing to tell, or a meter that fails would look like a saving.
    if (calls === 0) return native.set(placeOfAddon(), 2);
    // Whole or not at all for who reads it.
    const { loopCount: turns } = performance.nodeTiming.uvMetricsInfo;
    writeFileSync(`${file}.new`, JSON.stringify({ time, turns, heap: heap(), calls, bytes }));
    renameSync(`${file}.new`, file);
  }, tellMs).unref();
}

const parameters = new URL(import.meta.url).searchParams;
if (!isMainThread) tellCounts(parameters.get('directory') ?? '.', parameters.get('native') ?? '');
