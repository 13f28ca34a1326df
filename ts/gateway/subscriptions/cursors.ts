import type { Clock } from '@millrace/common/clock';
import { type CursorEvent, type CursorSettings, type NativeCursors, openCursors } from '../../native/cursors.js';
import type { Deadline, Deadlines } from '../requests/deadlines.js';
import type { SendBudget } from './backpressure.js';
import { runSteps, type Steps, type Turns } from './steps.js';

/** A reader, a feed or an outlet. */
export interface CursorEventTarget {
  onEvent(event: CursorEvent): void;
}

export interface CursorsOptions {
  readonly settings: CursorSettings;
  /** The cursors of the thread's fast path, and the function that schedules its next run. */
  readonly fastPath?: { readonly native: NativeCursors; wake(): void } | undefined;
  /** Runs the work that serves all subscribers of a partition. */
  readonly turns: Turns;
  readonly sendBudget: SendBudget;
  readonly deadlines: Deadlines;
}

/** This thread's native cursors (native/src/push). Routes their events, and runs them if there is no fast path to do that. */
export class Cursors implements Deadline {
  readonly native: NativeCursors;
  readonly #options: CursorsOptions;
  readonly #clock: Pick<Clock, 'monotonicMs'>;
  readonly #targets = new Map<number, CursorEventTarget>();
  /** The events that are still to be handled, newest first. */
  #events: CursorEvent[] = [];
  #lastId = 0;
  #state: 'idle' | 'woken' | 'running' = 'idle';
  #tick: number | undefined;

  constructor(options: CursorsOptions, clock: Pick<Clock, 'monotonicMs'>) {
    this.native = options.fastPath?.native ?? openCursors(options.settings);
    this.#options = options;
    this.#clock = clock;
  }

  get hasFastPath(): boolean {
    return this.#options.fastPath !== undefined;
  }

  /** Returns a new id. The target gets its events until `forget`. */
  newId(target?: CursorEventTarget): number {
    this.#lastId += 1;
    if (target !== undefined) this.#targets.set(this.#lastId, target);
    return this.#lastId;
  }

  forget(id: number): void {
    this.#targets.delete(id);
  }

  /** Returns the cursors for a call after which they must run, and schedules that run. */
  change(): NativeCursors {
    const { fastPath, turns } = this.#options;
    if (fastPath !== undefined) fastPath.wake();
    else if (this.#state === 'idle') queueMicrotask(() => runSteps(turns, this.#run(), () => this.change()));
    this.#state = 'woken';
    return this.native;
  }

  handleEvents(): void {
    this.#takeEvents();
    for (let event = this.#events.pop(); event !== undefined; event = this.#events.pop())
      this.#targets.get(event.id)?.onEvent(event);
  }

  /** The pushes of a cursor that are still to be handled. Its position includes them, so they must be sent before it closes. */
  pendingPushesOf(cursor: number): readonly CursorEvent[] {
    if (this.#takeEvents()) queueMicrotask(() => this.handleEvents());
    return this.#events.filter(({ id, kind }) => id === cursor && kind === 'push').reverse();
  }

  #takeEvents(): boolean {
    const events = this.native.takeEvents();
    if (events.length > 0) this.#events = [...events].reverse().concat(this.#events);
    return events.length > 0;
  }

  *#run(): Steps {
    try {
      while (this.#runOnce()) yield;
    } finally {
      this.#state = 'idle';
    }
  }

  /** Returns true if there may be more to do. */
  #runOnce(): boolean {
    const { sendBudget, deadlines } = this.#options;
    const nowMs = this.#clock.monotonicMs();
    const dueMs = this.native.run(nowMs, sendBudget.left);
    if (this.#tick !== undefined) deadlines.remove(this.#tick, this);
    this.#tick = dueMs === null ? undefined : deadlines.add(dueMs - nowMs, this);
    this.#state = dueMs === nowMs ? 'woken' : 'running';
    this.handleEvents();
    return this.#state === 'woken';
  }

  onDeadline(): void {
    this.change();
  }
}
