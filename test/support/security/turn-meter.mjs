// Preloaded into a node with `--import`. Each worker thread logs the turns of its event loop in which it allocated more than 1
// MiB. Allocated bytes follow the work that JavaScript does, and unlike time they do not depend on the load of the machine.

import { writeSync } from 'node:fs';
import { GCProfiler, getHeapStatistics } from 'node:v8';
import { isMainThread } from 'node:worker_threads';

if (!isMainThread) {
  const profiler = new GCProfiler();
  let usedSize = getHeapStatistics().used_heap_size;
  profiler.start();
  // Timers run once in each turn, so a long turn is never counted together with another long one.
  setInterval(() => {
    let allocatedSize = -usedSize;
    for (const { beforeGC, afterGC } of profiler.stop().statistics)
      allocatedSize += beforeGC.heapStatistics.usedHeapSize - afterGC.heapStatistics.usedHeapSize;
    usedSize = getHeapStatistics().used_heap_size;
    allocatedSize += usedSize;
    profiler.start();
    if (allocatedSize > 1 << 20) writeSync(2, `${JSON.stringify({ allocatedInTurn: allocatedSize })}\n`);
  }, 1).unref();
}
