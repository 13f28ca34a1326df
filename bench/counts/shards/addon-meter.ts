// Loaded into every thread of a node by metered-node.ts. It wraps the Millrace addon to count calls in both directions. The
// node's own metrics have similar counts, but are published only every five seconds.
import { isMainThread } from 'node:worker_threads';
import { fields } from './counters.js';

type Callable = (...args: unknown[]) => unknown;

const isCallable = (value: unknown): value is Callable => typeof value === 'function';

/** Wraps a function so that its calls count in `field`, and the calls of any callback passed to it count as wake-ups. */
function counted(target: Callable, counters: Uint32Array, field: number): Callable {
  return new Proxy(target, {
    apply: (_target, receiver, args) => {
      Atomics.add(counters, field, 1);
      const wrapped = args.map((arg) => (isCallable(arg) ? counted(arg, counters, fields.javascript_wakes) : arg));
      return target.apply(receiver, wrapped);
    },
  });
}

/** Wraps the functions of `holder`, and the methods of those that are classes. */
function countCalls(holder: object, counters: Uint32Array): void {
  for (const [name, { value }] of Object.entries(Object.getOwnPropertyDescriptors(holder))) {
    if (!isCallable(value) || name === 'constructor') continue;
    countCalls(value.prototype ?? {}, counters);
    Object.assign(holder, { [name]: counted(value, counters, fields.crossings) });
  }
}

function meterAddon(callMeter: string): void {
  const { dlopen } = process;
  const meter = { exports: new ArrayBuffer(0) };
  dlopen(meter, callMeter);
  process.dlopen = (module, file, ...flags) => {
    dlopen(module, file, ...flags);
    if (file.endsWith('/millrace.node')) countCalls((module as NodeJS.Module).exports, new Uint32Array(meter.exports));
  };
}

if (!isMainThread) meterAddon(new URL(import.meta.url).searchParams.get('native') ?? '');
