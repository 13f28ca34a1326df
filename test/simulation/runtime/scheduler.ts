// Simulated time, machines and processes. Everything that happens in a simulation is an event of one process, in one queue.
//
// All processes share this thread and its modules. Each event runs together with all the promise callbacks that it causes, and
// meanwhile `scheduler.running` is its process. That is how a timer, a file or a socket finds its owner. A promise must therefore
// never be shared between processes: its callbacks would run as the process that resolved it.

import { setImmediate } from 'node:timers';
import { Random } from '../../fault/crash/kill/random.mjs';
import { type Disk, kernel, type Notice, noticeKinds } from './kernel.js';

const nsPerMs = 1e6;
/** Must equal `WALL_START_MS` in native/src/io/disk/sim/mod.rs. */
const wallStartMs = 1_700_000_000_000;
/** Node runs all promise callbacks between two immediates. Queueing many at once saves turns of the real event loop. */
const stepsPerTurn = 1000;
/** More events than this within one simulated second mean that a process is spinning. */
const eventsPerSecondMax = 400_000;

/** A machine. It outlives its processes. */
export class Host {
  hasPower = true;
  /** How far the wall clock is ahead. */
  clockSkewMs = 0;
  /** The space that is left for the node, while another program fills the disk. */
  capacity: number | undefined;
  /** Changes to the paths with this prefix do not complete. */
  hungPrefix: string | undefined;
  readonly address: string;
  readonly disk: Disk | undefined;

  constructor(address: string, disk?: Disk) {
    this.address = address;
    this.disk = disk;
  }
}

export interface ScheduledEvent {
  readonly atNs: number;
  readonly sequence: number;
  readonly process: Process;
  /** Cleared to cancel the event. */
  action: (() => void) | undefined;
}

/** Thrown in place of a system call that does not return. */
export class ProcessExit extends Error {}

/** A process with all its threads. Its events wait while it is paused, and are dropped once it has ended. */
export class Process {
  readonly id = scheduler.processes.push(this);
  readonly random: Random;
  readonly signalHandlers: (() => void)[] = [];
  /** Callbacks that run after the process has ended, once none of its code can run again. */
  readonly cleanups: (() => void)[] = [];
  /** Receives each line of standard error. */
  onOutput: (line: string) => void = () => undefined;
  onExit: (code: number) => void = () => undefined;
  isAlive = true;
  /** False saves a call into the addon for each event. The process must then neither run native code nor end another. */
  callsKernel = true;
  readonly #startedNs = scheduler.nowNs;
  /** The pending expiry of each native timer. Descriptor 0 stands for the disk. */
  readonly #timers = new Map<number, ScheduledEvent>();
  #deferred: (() => void)[] | undefined;
  readonly name: string;
  readonly host: Host;

  constructor(name: string, host: Host, seed: number) {
    this.name = name;
    this.host = host;
    this.random = new Random(seed);
  }

  get monotonicMs(): number {
    return 50 + (scheduler.nowNs - this.#startedNs) / nsPerMs;
  }

  get wallMs(): number {
    return wallStartMs + Math.floor(scheduler.nowMs) + this.host.clockSkewMs;
  }

  after(delayMs: number, action: () => void): ScheduledEvent {
    return scheduler.add(this, Math.round(delayMs * nsPerMs), action);
  }

  /** Runs an action after the time that a thread takes to wake up, which is now and then far longer than usual. */
  soon(action: () => void): ScheduledEvent {
    return this.after(this.wakeUpMs(), action);
  }

  wakeUpMs(): number {
    const draw = this.random.next();
    return draw < scheduler.preemptionChance ? 20 * this.random.next() : 0.002 + 0.03 * draw;
  }

  /**
   * Runs an action as this process. The caller must be an event that has no promise callbacks pending, and do nothing after it.
   */
  run(action: () => void): void {
    if (!this.isAlive) return;
    if (this.#deferred !== undefined) return void this.#deferred.push(action);
    scheduler.enter(this);
    action();
  }

  pause(): void {
    this.#deferred ??= [];
  }

  resume(): void {
    if (this.#deferred !== undefined) scheduler.runFirst(this, this.#deferred);
    this.#deferred = undefined;
  }

  end(): void {
    if (!this.isAlive) return;
    this.isAlive = false;
    this.#deferred = undefined;
    this.host.disk?.kill();
    scheduler.ended.push(this);
  }

  /** Ends the process from within. */
  exit(code: number): void {
    if (!this.isAlive) return;
    this.end();
    scheduler.main.after(0, () => this.onExit(code));
  }

  onNotice({ kind, descriptor, value }: Notice): void {
    if (kind === noticeKinds.readable) return void this.soon(() => kernel.pollDescriptor(descriptor));
    const earlier = this.#timers.get(descriptor);
    if (earlier !== undefined) earlier.action = undefined;
    // Entering the process is what completes the disk's operations.
    const expire = kind === noticeKinds.timer ? () => kernel.signalDescriptor(descriptor) : () => undefined;
    this.#timers.set(descriptor, scheduler.add(this, value, expire));
  }
}

const isBefore = (a: ScheduledEvent, b: ScheduledEvent) => a.atNs < b.atNs || (a.atNs === b.atNs && a.sequence < b.sequence);

class Scheduler {
  nowNs = 0;
  processes: Process[] = [];
  /** The processes whose cleanups are due. */
  readonly ended: Process[] = [];
  /** The process of the clients and of the code that directs the run. It never ends. */
  main!: Process;
  running!: Process;
  eventsCount = 0;
  /** A hash of the time and the process of every event, and of all that was passed to `trace`. */
  digest = 0;
  /** The share of wake-ups that take milliseconds. */
  preemptionChance = 0;
  onSocketNotice: (notice: Notice) => void = () => undefined;
  /** Receives an exception that nothing has caught. `running` is the process that has thrown it. */
  onUncaught: (error: unknown) => void = (error) => {
    throw error;
  };
  #heap: ScheduledEvent[] = [];
  #sequence = 0;
  #second = { endNs: 0, eventsCountMax: 0 };

  get nowMs(): number {
    return this.nowNs / nsPerMs;
  }

  /** Forgets the previous run. */
  reset(seed: number): void {
    [this.nowNs, this.eventsCount, this.digest, this.#sequence, this.preemptionChance] = [0, 0, 0, 0, 0];
    [this.processes, this.#heap, this.#second] = [[], [], { endNs: 0, eventsCountMax: 0 }];
    this.main = new Process('clients', new Host('10.0.0.100'), seed);
    this.running = this.main;
  }

  trace(value: number): void {
    this.digest = (Math.imul(this.digest, 0x01000193) ^ (this.digest >>> 15) ^ value) >>> 0;
  }

  add(process: Process, delayNs: number, action: () => void): ScheduledEvent {
    return this.#push({ atNs: this.nowNs + delayNs, sequence: ++this.#sequence, process, action });
  }

  /** Queues actions in front of all events, so that a process that resumes gets its input in order. */
  runFirst(process: Process, actions: readonly (() => void)[]): void {
    const first = Number.MIN_SAFE_INTEGER;
    for (const action of actions) this.#push({ atNs: this.nowNs, sequence: first + ++this.#sequence, process, action });
  }

  enter(process: Process): void {
    this.running = process;
    if (process.callsKernel) kernel.enterProcess(process.id, process.host.disk, this.nowNs);
  }

  /** Runs events until `isDone`, and then ends all processes. */
  runUntil(isDone: () => boolean): Promise<void> {
    return new Promise((resolve) => {
      const step = () => {
        if (!isDone()) this.#step();
      };
      const turn = () => {
        if (isDone()) {
          for (const process of this.processes) process.end();
          this.enter(this.main);
          this.#finishEvent();
          return resolve();
        }
        for (let count = 0; count < stepsPerTurn; count++) setImmediate(step);
        setImmediate(turn);
      };
      setImmediate(turn);
    });
  }

  #step(): void {
    this.#finishEvent();
    let event = this.#pop();
    while (event !== undefined && (event.action === undefined || !event.process.isAlive)) event = this.#pop();
    if (event?.action === undefined) return void this.onUncaught(new Error('no event is left, but the run has not ended'));
    this.nowNs = event.atNs;
    this.eventsCount += 1;
    this.trace(event.atNs + event.process.id);
    try {
      if (this.nowNs >= this.#second.endNs)
        this.#second = { endNs: this.nowNs + 1e9, eventsCountMax: this.eventsCount + eventsPerSecondMax };
      // A paused process runs the event later, and may have cancelled it by then.
      const due = event;
      due.process.run(() => due.action?.());
      if (this.eventsCount > this.#second.eventsCountMax) throw new Error(`busy loop: ${event.action}`);
    } catch (error) {
      this.onUncaught(error);
    }
  }

  #finishEvent(): void {
    const { running } = this;
    for (const notice of kernel.takeMachineNotices() ?? []) {
      if (!running.isAlive) break;
      if (notice.kind <= noticeKinds.diskDue) running.onNotice(notice);
      else this.onSocketNotice(notice);
    }
    if (this.ended.length === 0) return;
    for (const process of this.ended.splice(0)) {
      kernel.closeProcess(process.id);
      for (const cleanup of process.cleanups.splice(0).reverse()) cleanup();
    }
    kernel.takeMachineNotices();
  }

  #push(event: ScheduledEvent): ScheduledEvent {
    const heap = this.#heap;
    let at = heap.length;
    for (let parent = (at - 1) >> 1; at > 0 && isBefore(event, heap[parent] as ScheduledEvent); parent = (at - 1) >> 1) {
      heap[at] = heap[parent] as ScheduledEvent;
      at = parent;
    }
    heap[at] = event;
    return event;
  }

  #pop(): ScheduledEvent | undefined {
    const heap = this.#heap;
    const [first, last] = [heap[0], heap.pop()];
    if (last === undefined || first === last) return first;
    let at = 0;
    for (let child = 1; child < heap.length; child = 2 * at + 1) {
      if (child + 1 < heap.length && isBefore(heap[child + 1] as ScheduledEvent, heap[child] as ScheduledEvent)) child += 1;
      if (!isBefore(heap[child] as ScheduledEvent, last)) break;
      heap[at] = heap[child] as ScheduledEvent;
      at = child;
    }
    heap[at] = last;
    return first;
  }
}

export const scheduler = new Scheduler();
// Modules read the clock while they load.
scheduler.reset(0);
