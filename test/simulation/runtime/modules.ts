// The simulated Node runtime. The bundler (../build.mjs) gives all code outside this folder these modules in place of the real
// ones, and loading this file replaces the global timers, clocks and random numbers.

import * as crypto from 'node:crypto';
import * as fs from 'node:fs';
import * as fsPromises from 'node:fs/promises';
import * as http from 'node:http';
import { isIP, isIPv4, isIPv6 } from 'node:net';
import * as os from 'node:os';
import * as v8 from 'node:v8';
import * as zlib from 'node:zlib';
import type { Addon, BindingNet } from '../../../ts/native/generated/addon.js';
import { filePromises, files, holdDiskSpace } from './files.js';
import { kernel } from './kernel.js';
import { connect, createServer, network, Socket, withSimulatedListener } from './network.js';
import { ProcessExit, type ScheduledEvent, scheduler } from './scheduler.js';
import { MessageChannel, MessagePort, Piscina, Worker } from './threads.js';

const diskSize = 2 ** 30;
/** Fixed memory statistics. Health reports include them, so real values would make runs nondeterministic. */
const memory = { machineSize: 2 ** 34, heapSizeMax: 2 ** 32, heapSize: 2 ** 25, residentSize: 2 ** 28 };

class Timer {
  #event: ScheduledEvent;
  readonly #start: () => ScheduledEvent;

  constructor(callback: () => void, delayMs: number, repeats: boolean) {
    const { running } = scheduler;
    const expire = () => {
      if (repeats) this.#event = this.#start();
      callback();
    };
    this.#start = () => running.after(delayMs, expire);
    this.#event = this.#start();
  }

  clear(): void {
    this.#event.action = undefined;
  }

  refresh(): this {
    if (this.#event.action === undefined) return this;
    this.clear();
    this.#event = this.#start();
    return this;
  }

  ref(): this {
    return this;
  }

  unref(): this {
    return this;
  }
}

/** Node runs a timer after at least a millisecond, and slightly late. */
const timerOf =
  (repeats: boolean) =>
  (callback: (...args: unknown[]) => void, delayMs = 0, ...args: unknown[]) =>
    new Timer(() => callback(...args), Math.max(delayMs, 1) + 0.2 * scheduler.running.random.next(), repeats);
const clearTimer = (timer: Timer | undefined) => timer?.clear();

const timers = {
  setTimeout: timerOf(false),
  setInterval: timerOf(true),
  // All immediates take the same time, so that they run in order.
  setImmediate: (callback: (...args: unknown[]) => void, ...args: unknown[]) => new Timer(() => callback(...args), 0.01, false),
  clearTimeout: clearTimer,
  clearInterval: clearTimer,
  clearImmediate: clearTimer,
};

function fillRandomly<View extends ArrayBufferView>(view: View): View {
  const bytes = new Uint8Array(view.buffer, view.byteOffset, view.byteLength);
  for (let index = 0; index < bytes.length; index++) bytes[index] = scheduler.running.random.between(0, 255);
  return view;
}

const randomness = {
  randomBytes: (size: number) => fillRandomly(Buffer.alloc(size)),
  randomInt: (first: number, end?: number) => scheduler.running.random.between(end === undefined ? 0 : first, (end ?? first) - 1),
  randomUUID: () =>
    fillRandomly(Buffer.alloc(16))
      .toString('hex')
      .replace(/^(.{8})(.{4})(.{4})(.{4})/, '$1-$2-$3-$4-'),
  // This fills pools that outlive a run. Drawing from the seed would make a run depend on the runs before it.
  randomFillSync: (bytes: Uint8Array, offset = 0, size = bytes.length - offset) => bytes.fill(0x5a, offset, offset + size),
  getRandomValues: fillRandomly,
};

/** Makes the form with a callback of a synchronous function, in place of Node's, which uses the thread pool. */
const withCallback =
  (call: (...args: never[]) => Buffer) =>
  (...args: unknown[]) => {
    const done = args.pop() as (error: unknown, result?: Buffer) => void;
    scheduler.running.soon(() => void (async () => call(...(args as never[])))().then((result) => done(null, result), done));
  };

/** The real function runs on libuv's threads. One iteration stands for any number, to save CPU time. */
function pbkdf2(password: string, salt: Buffer, _: number, size: number, hash: string, done: (error: null, key: Buffer) => void) {
  scheduler.running.after(2, () => done(null, crypto.pbkdf2Sync(password, salt, 1, size, hash)));
}

const afterWakeUp = <T>(result: T) => new Promise<T>((resolve) => scheduler.running.soon(() => resolve(result)));

/** So do these, which jose and the S3 client use. They sign with HMAC-SHA256, and verify Ed25519. */
const subtle = {
  sign: (_: unknown, key: crypto.webcrypto.CryptoKey, data: Uint8Array) =>
    afterWakeUp(Uint8Array.from(crypto.createHmac('sha256', crypto.KeyObject.from(key)).update(data).digest()).buffer),
  digest: (_: unknown, data: Uint8Array) =>
    afterWakeUp(Uint8Array.from(crypto.createHash('sha256').update(data).digest()).buffer),
  verify: (_: unknown, key: crypto.webcrypto.CryptoKey, signature: Uint8Array, data: Uint8Array) =>
    afterWakeUp(crypto.verify(null, data, crypto.KeyObject.from(key), signature)),
};

/** Keeps a native object and the memory that it uses alive until its process ends, and releases it then. */
function releasedAtExit<Args extends unknown[], Opened>(open: (...args: Args) => Opened, release: (opened: never) => void) {
  return (...args: Args) => {
    const opened = open(...args);
    const isFailure = typeof opened !== 'object' || opened === null || Object.hasOwn(opened, 'code');
    // The cleanup reads `args` only so that its closure keeps the arguments' memory alive.
    if (!isFailure) scheduler.running.cleanups.push(() => args.length >= 0 && release(opened as never));
    return opened;
  };
}

function openNet(...args: Parameters<Addon['openNet']>) {
  const net = releasedAtExit(kernel.openNet, (opened: BindingNet) => opened.release())(...args);
  if ('openFastPath' in net)
    Object.defineProperty(net, 'openFastPath', { value: releasedAtExit(net.openFastPath.bind(net), kernel.releaseFastPath) });
  return net;
}

/** The addon, without the functions that would act on the real process or the real disk. */
const addon: Addon = {
  ...kernel,
  openNet,
  initialiseRing(memory, ...rest) {
    const { cleanups } = scheduler.running;
    // This cleanup only keeps `memory` alive. It runs last, so the ring outlives every native object that points into it.
    cleanups.unshift(() => memory.length);
    return kernel.initialiseRing(memory, ...rest);
  },
  endProcess(code) {
    scheduler.running.exit(code);
    throw new ProcessExit();
  },
  diskSpace() {
    const { disk, capacity = diskSize } = scheduler.running.host;
    return { error: '', totalSize: diskSize, freeSize: Math.max(0, capacity - (disk?.usedSize() ?? 0)) } as ReturnType<
      Addon['diskSpace']
    >;
  },
  holdDiskSpace,
  duplicateDescriptor: (socket) => (socket as unknown as Socket).detach(),
  disconnectClients: (ports, includesAccepted) => void (includesAccepted && network.resetConnections(scheduler.running, ports)),
  returnLargeMemory: () => undefined,
};

/** Replaces every function of a module with one that throws, so that no call reaches the real machine unnoticed. */
function forbidden(name: string, module: object): object {
  const forbid = (key: string) => () => {
    throw new Error(`the simulator has no ${key} in ${name}: add it in test/simulation/runtime`);
  };
  return Object.fromEntries(
    Object.entries(module).map(([key, value]) => [key, typeof value === 'function' ? forbid(key) : value]),
  );
}

export const modules = {
  addon: { loadAddon: () => addon },
  crypto: { ...crypto, ...randomness, pbkdf2 },
  'dns/promises': { lookup: async (address: string) => ({ address }) },
  fs: { ...forbidden('node:fs', fs), ...files },
  'fs/promises': { ...forbidden('node:fs/promises', fsPromises), ...filePromises },
  http: {
    ...http,
    createServer: (...args: Parameters<typeof http.createServer>) =>
      // Node takes the Date header from the real clock.
      withSimulatedListener(http.createServer(...args), true).prependListener('request', (_, response) => {
        response.sendDate = false;
      }),
    Agent: class extends http.Agent {
      override createConnection = (place: object) => connect({ ...place, path: null });
    },
  },
  net: { isIP, isIPv4, isIPv6, connect, createConnection: connect, createServer, Socket },
  os: { ...os, availableParallelism: () => 2, totalmem: () => memory.machineSize, freemem: () => memory.machineSize / 2 },
  piscina: { Piscina },
  timers,
  'timers/promises': {
    setTimeout: (delayMs: number) => new Promise((resolve) => timers.setTimeout(resolve, delayMs)),
    setImmediate: () => new Promise((resolve) => timers.setImmediate(resolve)),
  },
  v8: {
    ...v8,
    setFlagsFromString: () => undefined,
    getHeapStatistics: () => ({ heap_size_limit: memory.heapSizeMax, total_physical_size: memory.heapSize }),
  },
  worker_threads: { isMainThread: true, MessageChannel, MessagePort, Worker },
  zlib: { ...zlib, gzip: withCallback(zlib.gzipSync), gunzip: withCallback(zlib.gunzipSync) },
};

for (const event of ['uncaughtException', 'unhandledRejection']) process.on(event, (error) => scheduler.onUncaught(error));
const listen = process.on.bind(process);
const onProcessEvent = (event: string, handler: () => void) => {
  if (event === 'SIGTERM') scheduler.running.signalHandlers.push(handler);
  else if (event !== 'uncaughtException') listen(event, handler);
  return process;
};

Object.assign(globalThis, timers);
Object.assign(process, { on: onProcessEvent });
Object.assign(process.memoryUsage, { rss: () => memory.residentSize });
Object.assign(Math, { random: () => scheduler.running.random.next() });
Object.assign(Date, { now: () => scheduler.running.wallMs });
Object.assign(globalThis.crypto, { getRandomValues: fillRandomly, randomUUID: randomness.randomUUID });
Object.assign(globalThis.crypto.subtle, subtle);
for (const name of Object.keys(process.env)) if (name.startsWith('AWS_')) delete process.env[name];
Object.assign(process.env, { AWS_ACCESS_KEY_ID: 'simulated', AWS_SECRET_ACCESS_KEY: 'simulated' });
Object.assign(performance, {
  now: () => scheduler.running.monotonicMs,
  eventLoopUtilization: () => ({ idle: 0, active: 0, utilization: 0 }),
});
AbortSignal.timeout = (delayMs) => {
  const controller = new AbortController();
  timers.setTimeout(
    () => controller.abort(new DOMException('The operation was aborted due to timeout', 'TimeoutError')),
    delayMs,
  );
  return controller.signal;
};
