import { type ChildProcess, spawn } from 'node:child_process';
import { once } from 'node:events';
import { createInterface } from 'node:readline';
import { type Distribution, mergeDistributions } from './distribution.js';
import type { Numbers } from './figure.js';
import { spentBy } from './kafka/side.js';
import { meter } from './processes.js';
import { byLap } from './statistics.js';
import { type Used, usedNumbers } from './used.js';
import type { Wire } from './wires.js';

/** A lap of the native clients, as they print it. */
export interface Lap {
  readonly published: number;
  readonly expected: number;
  readonly delivered: number;
  readonly p50_ms: number;
  readonly p99_ms: number;
  readonly max_ms: number;
  /** How far the client itself fell behind its schedule, at worst and of ninety-nine in a hundred. */
  readonly behind_ms: number;
  readonly behind_p99_ms: number;
  readonly wall_s: number;
  /** What came too late, and how long it was waited for behind the lap. */
  readonly drained: number;
  readonly drained_s: number;
  readonly latencies: Distribution;
}

/** A lap, and what the server and the clients used meanwhile. */
export interface WatchedLap extends Lap, Used {}

export async function watch(pid: number, load: Load, work: () => Promise<Lap>): Promise<WatchedLap> {
  const [server, client] = [meter(pid), meter(load.pid)];
  const lap = await work();
  return { ...lap, server: server(), client: { ...client(), wallSeconds: lap.wall_s + lap.drained_s } };
}

/** The same of a lap that writes: what the server used until all of it is on the disk. */
export async function watchWriting(pid: number, directory: string, load: Load, work: () => Promise<Lap>): Promise<WatchedLap> {
  const { result, ...spent } = await spentBy(pid, directory, () => watch(pid, load, work));
  return { ...result, ...spent };
}

/** Of laps that deliver at a pace: what both ends used, and how late the client was, by which it may have been the limit, too. */
export function pacedNumbers(side: string, laps: readonly WatchedLap[]): Numbers {
  return {
    ...usedNumbers(side, laps, 'million', ({ delivered, drained }) => (delivered + drained) / 1e6),
    [`${side}_behind_ms`]: Math.max(...laps.map(({ behind_ms }) => behind_ms)),
    [`${side}_behind_p99_ms`]: byLap(laps, ({ behind_p99_ms }) => behind_p99_ms),
  };
}

/** What is there already, read by a client of one thread. */
export interface Reading {
  readonly seconds: number;
  readonly megabytesPerSecond: number;
  readonly serverPerGigabyte: number;
  readonly clientPerGigabyte: number;
  /** Of a core. */
  readonly clientShare: number;
}

/** Who reads what from whom. */
export interface Reader {
  readonly program: string;
  /** Of the server. */
  readonly pid: number;
  readonly wire: Wire;
  /** So many bytes, from the beginning. */
  readonly size: number;
}

export async function readOnce({ program, pid, wire, size }: Reader): Promise<Reading> {
  const load = await Load.start(program, wire.args);
  const { delivered, wall_s, server, client } = await watch(pid, load, () => load.read(size));
  await load.end();
  if (delivered < size) throw new Error(`${delivered} of ${size} bytes came back`);
  const gigabytes = size / 1e9;
  return {
    seconds: wall_s,
    megabytesPerSecond: (gigabytes * 1e3) / wall_s,
    serverPerGigabyte: server.cpuSeconds / gigabytes,
    clientPerGigabyte: client.cpuSeconds / gigabytes,
    clientShare: client.cpuSeconds / wall_s,
  };
}

export type ReadingMeanwhile = Pick<Reading, 'megabytesPerSecond' | 'clientShare'>;

/** The same again and again, as long as the lap lasts: how quick it was, and how busy the client. */
export async function readMeanwhile(reader: Reader, lap: Promise<unknown>): Promise<ReadingMeanwhile> {
  const readings = await repeatMeanwhile(lap, () => readOnce(reader));
  const mean = (number: (reading: Reading) => number) =>
    readings.reduce((sum, reading) => sum + number(reading), 0) / readings.length;
  return {
    megabytesPerSecond: mean(({ megabytesPerSecond }) => megabytesPerSecond),
    clientShare: mean(({ clientShare }) => clientShare),
  };
}

/** What outlives the lap has the machine to itself in the end, so it is left out, unless it is the only one. */
export async function repeatMeanwhile<Value>(lap: Promise<unknown>, once: () => Promise<Value>): Promise<readonly Value[]> {
  let isOver = false;
  const end = () => {
    isOver = true;
  };
  void lap.then(end, end);
  const values = [await once()];
  while (!isOver) {
    const value = await once();
    if (!isOver) values.push(value);
  }
  await lap;
  return values;
}

/** Of all laps of a side. */
export function latenciesOf(laps: readonly Lap[]): Distribution {
  return mergeDistributions(laps.map(({ latencies }) => latencies));
}

const answerSecondsMax = 75;

/** The native clients in a process of their own: sockets, pace and clock are theirs. */
export class Load {
  readonly #child: ChildProcess;
  readonly #lines: AsyncIterator<string>;
  readonly #exited: Promise<unknown>;
  #complaint = '';

  private constructor(program: string, args: readonly string[]) {
    const child = spawn(program, args, { stdio: ['pipe', 'pipe', 'pipe'] });
    this.#child = child;
    this.#exited = once(child, 'exit');
    child.stderr.setEncoding('utf8').on('data', (text: string) => {
      this.#complaint += text;
    });
    // What is written to one that has ended is told by its missing answer.
    child.stdin.on('error', () => undefined);
    this.#lines = createInterface({ input: child.stdout })[Symbol.asyncIterator]();
  }

  /** Resolves when all connections are open and have their answers. */
  static async start(program: string, args: readonly string[]): Promise<Load> {
    const load = new Load(program, args);
    await load.#line();
    return load;
  }

  get pid(): number {
    return this.#child.pid ?? 0;
  }

  /** Publishes at a pace, in an open loop. The same seed gives the same times; 0: evenly spaced. */
  deliver(rate: number, seconds: number, seed = 0): Promise<Lap> {
    return this.#ask(`deliver ${rate} ${seconds} ${seed}`);
  }

  /** Sends so many requests in a closed loop. */
  produce(count: number, window: number): Promise<Lap> {
    return this.#ask(`produce ${count} ${window}`);
  }

  /** So many bytes of batches that are there already; `delivered` counts bytes, too. */
  read(size: number): Promise<Lap> {
    return this.#ask(`read ${size}`);
  }

  async end(): Promise<void> {
    this.#child.stdin?.end();
    if (this.#child.exitCode === null && this.#child.signalCode === null) await this.#exited;
  }

  async #ask(command: string): Promise<Lap> {
    this.#child.stdin?.write(`${command}\n`);
    return JSON.parse(await this.#line()) as Lap;
  }

  async #line(): Promise<string> {
    const limit = setTimeout(() => this.#child.kill('SIGKILL'), answerSecondsMax * 1000);
    const { value, done } = await this.#lines.next();
    clearTimeout(limit);
    if (done !== true) return value;
    await this.#exited;
    throw new Error(`the clients ended: ${this.#complaint.trim()}`);
  }
}
