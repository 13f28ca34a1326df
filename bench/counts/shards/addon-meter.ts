// Loaded into every thread of a node by metered-node.ts. It wraps the Millrace addon to count calls in both directions. The
// node's own metrics have similar counts, but are published only every five seconds.
import { isMainThread } from 'node:worker_threads';
import { observeAddon } from '../addon-calls.js';
import { fields } from './counters.js';

function meterAddon(callMeter: string): void {
  const meter = { exports: new ArrayBuffer(0) };
  process.dlopen(meter, callMeter);
  const counters = new Uint32Array(meter.exports);
  observeAddon(
    () => Atomics.add(counters, fields.crossings, 1),
    () => Atomics.add(counters, fields.javascript_wakes, 1),
  );
}

if (!isMainThread) meterAddon(new URL(import.meta.url).searchParams.get('native') ?? '');
