// The parts of `node:fs` that a node uses, on the simulated disk of the running process. They share that disk with the Rust
// store, so a power cut loses what they have not synced.

import { readFileSync as readRealFile } from 'node:fs';
import { constants } from 'node:os';
import { dirname, join } from 'node:path';
import { getSystemErrorName } from 'node:util';
import { type Disk, kernel } from './kernel.js';
import { network, socketPaths } from './network.js';
import { scheduler } from './scheduler.js';

const { EISDIR, ENOENT, EEXIST } = constants.errno;
const standardError = 2;
const createFlag = 0o100;
/** Descriptors from here on refer to Unix sockets. */
const socketDescriptorMin = 1 << 20;
/** Moves the disk's file numbers past the standard streams. */
const fileDescriptorMin = 3;

let borrowed: Disk | undefined;

/** Lets the code that directs a run use `node:fs` on the disk of a node. `work` must be synchronous. */
export function onDisk<T>(disk: Disk, work: () => T): T {
  borrowed = disk;
  try {
    return work();
  } finally {
    borrowed = undefined;
  }
}

function disk(): Disk {
  const { isAlive, host } = scheduler.running;
  return borrowed ?? (isAlive ? host.disk : undefined) ?? checked<Disk>(-ENOENT, 'a process without a disk');
}

function checked<T>(result: T | number, path: string): T {
  if (typeof result !== 'number' || result >= 0) return result as T;
  const code = getSystemErrorName(result);
  throw Object.assign(new Error(`${code}: ${path}`), { code });
}

const checkedOn = <T>(descriptor: number, call: (file: number) => T | number) =>
  checked<T>(call(descriptor - fileDescriptorMin), `descriptor ${descriptor}`);

const existsSync = (path: string) => disk().sizeOf(path) >= 0 || disk().sizeOf(path) === -EISDIR;

/** The path of each open file, for `fstatSync`. */
const openPaths = new WeakMap<Disk, Map<number, string>>();

function openSync(path: string, flags: string | number = 'r'): number {
  if (path.endsWith('.sock')) {
    socketPaths.set(`/proc/self/fd/${socketDescriptorMin + socketPaths.size}`, path);
    return socketDescriptorMin + socketPaths.size - 1;
  }
  const isWritable = typeof flags === 'number' ? (flags & createFlag) !== 0 : flags !== 'r';
  const descriptor = fileDescriptorMin + checked<number>(disk().open(path, isWritable), path);
  openPaths.set(disk(), (openPaths.get(disk()) ?? new Map()).set(descriptor, path));
  if (flags === 'w') checkedOn(descriptor, (file) => disk().truncate(file, 0));
  return descriptor;
}

function closeSync(descriptor: number): void {
  if (descriptor >= socketDescriptorMin) {
    kernel.takeInput(descriptor);
    network.nativeEnds.get(descriptor)?.close();
  } else disk().close(descriptor - fileDescriptorMin);
}

function withFile<T>(path: string, flags: string, use: (descriptor: number) => T): T {
  const descriptor = openSync(path, flags);
  try {
    return use(descriptor);
  } finally {
    closeSync(descriptor);
  }
}

const readAt = (descriptor: number, position: number, size: number) =>
  checkedOn<Buffer>(descriptor, (file) => disk().read(file, position, size));

function writeAt(descriptor: number, position: number, bytes: Uint8Array): void {
  for (let at = 0; at < bytes.length;)
    at += checkedOn<number>(descriptor, (file) => disk().write(file, position + at, bytes.subarray(at)));
}

const fsyncSync = (descriptor: number) => void checkedOn(descriptor, (file) => disk().sync(file));

/** The text files that every machine has outside its simulated disk, by path. */
export const configFiles = new Map<string, string>();

function readFileSync(path: string | URL, encoding?: 'utf8'): Buffer | string {
  // The program's own files are named by URL.
  if (path instanceof URL) return encoding === undefined ? readRealFile(path) : readRealFile(path, encoding);
  if (path === '/proc/net/unix') return '';
  if (configFiles.has(path)) return configFiles.get(path) as string;
  const bytes = withFile(path, 'r', (descriptor) => readAt(descriptor, 0, checked(disk().sizeOf(path), path)));
  return encoding === undefined ? bytes : bytes.toString(encoding);
}

function writeFileSync(path: string, content: string | Uint8Array, { flush = false } = {}): void {
  withFile(path, 'w', (descriptor) => {
    writeAt(descriptor, 0, Buffer.from(content));
    if (flush) fsyncSync(descriptor);
  });
}

function appendFileSync(path: string, content: string): void {
  withFile(path, 'a', (descriptor) => writeAt(descriptor, checked(disk().sizeOf(path), path), Buffer.from(content)));
}

function readdirSync(path: string, { recursive = false } = {}): string[] {
  return checked<Exclude<ReturnType<Disk['list']>, number>>(disk().list(path), path).flatMap(({ name, isDirectory }) => [
    name,
    ...(recursive && isDirectory ? readdirSync(join(path, name), { recursive }).map((inner) => join(name, inner)) : []),
  ]);
}

function rmSync(path: string, { recursive = false, force = false } = {}): void {
  if (path.endsWith('.sock') || (force && !existsSync(path))) return;
  if (recursive && disk().sizeOf(path) === -EISDIR) for (const name of readdirSync(path)) rmSync(join(path, name), { recursive });
  checked(disk().remove(path), path);
}

function mkdirSync(path: string, { recursive = false } = {}): void {
  if (recursive && !existsSync(dirname(path))) mkdirSync(dirname(path), { recursive });
  const result = disk().makeDirectory(path);
  if (!recursive || result !== -EEXIST) checked(result, path);
}

/** The disk keeps no modification times, so a checksum of the contents stands in for one. */
function statSync(path: string, { bigint = false } = {}) {
  const isDirectory = disk().sizeOf(path) === -EISDIR;
  const size = isDirectory ? 0 : checked<number>(disk().sizeOf(path), path);
  const mtimeNs = bigint && !isDirectory ? kernel.crc32c(readFileSync(path) as Buffer) : 0;
  return { size, mtimeNs, ino: 0, mode: 0o700, isFile: () => !isDirectory, isDirectory: () => isDirectory };
}

const requireExisting = (path: string) => (existsSync(path) ? path : checked<string>(-ENOENT, path));

export const files = {
  openSync,
  closeSync,
  fsyncSync,
  existsSync,
  readFileSync,
  writeFileSync,
  readdirSync,
  rmSync,
  mkdirSync,
  statSync,
  unlinkSync: (path: string) => rmSync(path),
  renameSync: (from: string, to: string) => void checked(disk().rename(from, to), from),
  accessSync: requireExisting,
  realpathSync: requireExisting,
  fstatSync: (descriptor: number) =>
    descriptor === standardError ? { isFile: () => false } : statSync(openPaths.get(disk())?.get(descriptor) ?? ''),
  readSync: (descriptor: number, target: Buffer, offset: number, size: number, position: number) =>
    readAt(descriptor, position, size).copy(target, offset),
  writeSync(descriptor: number, content: string | Uint8Array, offset = 0, size = content.length, position = 0): number {
    if (descriptor !== standardError) writeAt(descriptor, position, (content as Uint8Array).subarray(offset, offset + size));
    else if (scheduler.running.isAlive) scheduler.running.onOutput(String(content).trimEnd());
    return Buffer.byteLength(content);
  },
};

/**
 * Creates an empty file that holds disk space, as the addon's function of this name does. The syncs stand in for the periodic
 * commit of a real file system.
 */
export function holdDiskSpace(path: string, size: number): boolean {
  const file = disk().open(path, true);
  const isHeld = file >= 0 && disk().allocate(file, size) >= 0;
  try {
    if (isHeld)
      for (const each of [path, dirname(path)]) withFile(each, 'r', (opened) => disk().sync(opened - fileDescriptorMin));
    return isHeld;
  } catch {
    return false;
  } finally {
    if (file >= 0) disk().close(file);
  }
}

/** Runs a call after the time that the thread pool and the disk take. A change waits for as long as its drive hangs. */
async function later<T>(changedPath: string | undefined, call: () => T): Promise<T> {
  const { running } = scheduler;
  const wait = (delayMs: number) => new Promise<void>((resolve) => running.after(delayMs, resolve));
  await wait(0.05 + running.random.next());
  while (running.host.hungPrefix !== undefined && changedPath?.startsWith(running.host.hungPrefix)) await wait(25);
  return call();
}

async function open(path: string, flags: string | number) {
  const descriptor = await later(flags === 'r' ? undefined : path, () => openSync(path, flags));
  let position = 0;
  const write = (bytes: Uint8Array) =>
    later(path, () => {
      writeAt(descriptor, position, bytes);
      position += bytes.length;
    });
  const sync = () => later(path, () => fsyncSync(descriptor));
  async function* createReadStream({ highWaterMark }: { highWaterMark: number }) {
    for (;;) {
      const chunk = await later(undefined, () => readAt(descriptor, position, highWaterMark));
      if (chunk.length === 0) return;
      position += chunk.length;
      yield chunk;
    }
  }
  const close = () => later(undefined, () => closeSync(descriptor));
  return { write, appendFile: write, sync, datasync: sync, createReadStream, close };
}

const reading =
  <Rest extends unknown[], T>(call: (path: string, ...rest: Rest) => T) =>
  (path: string, ...rest: Rest) =>
    later(undefined, () => call(path, ...rest));
const changing =
  <Rest extends unknown[]>(call: (path: string, ...rest: Rest) => void) =>
  (path: string, ...rest: Rest) =>
    later(path, () => call(path, ...rest));

export const filePromises = {
  open,
  readFile: reading(readFileSync),
  readdir: reading(readdirSync),
  stat: reading(statSync),
  writeFile: changing(writeFileSync),
  appendFile: changing(appendFileSync),
  mkdir: changing(mkdirSync),
  rename: changing(files.renameSync),
  rm: changing(rmSync),
  unlink: changing(files.unlinkSync),
};
