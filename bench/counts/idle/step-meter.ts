// Loaded into every thread of a node by steps.ts. It runs the instrumented program and addon, and counts the work of V8's
// built-in functions, which cannot be instrumented. Most of those that visit a whole collection allocate a copy of it, and the
// others search an array.
import { existsSync, readFileSync } from 'node:fs';
import { registerHooks } from 'node:module';
import { basename, join } from 'node:path';
import { getHeapStatistics } from 'node:v8';
import { countersName, fixedSites } from './layout.js';

function meterSearches(counts: Uint32Array): void {
  for (const name of ['includes', 'indexOf', 'lastIndexOf'] as const) {
    const search: (...args: [unknown]) => unknown = Array.prototype[name];
    Object.defineProperty(Array.prototype, name, {
      value(this: readonly unknown[], ...args: [unknown]) {
        Atomics.add(counts, fixedSites.searches, this.length);
        return search.apply(this, args);
      },
    });
  }
}

/** An unreferenced immediate runs after each turn of the event loop, and causes none. A turn with a collection is missed. */
function meterHeap(counts: Uint32Array, before: number): void {
  const used = getHeapStatistics().used_heap_size;
  Atomics.add(counts, fixedSites.heap, Math.max(0, used - before));
  setImmediate(meterHeap, counts, used).unref();
}

function meterThread(directory: string): void {
  const meter = { exports: new ArrayBuffer(0) };
  process.dlopen(meter, join(directory, 'step-meter.node'));
  const counts = new Uint32Array(meter.exports);
  Object.defineProperty(globalThis, countersName, { value: counts });
  meterSearches(counts);
  meterHeap(counts, 0);
  const { dlopen } = process;
  process.dlopen = (module, file, ...flags) =>
    dlopen(module, file.endsWith('/millrace.node') ? join(directory, 'millrace.node') : file, ...flags);
  registerHooks({
    load(url, context, next) {
      const copy = join(directory, 'program', basename(url));
      if (!url.includes('/dist/program/') || !existsSync(copy)) return next(url, context);
      return { format: 'module', source: readFileSync(copy), shortCircuit: true };
    },
  });
}

meterThread(process.env['STEP_METER_DIRECTORY'] ?? '.');
