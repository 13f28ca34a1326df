// The bridge to the native code that pushes records to WebSocket subscribers. A *cursor* is one subscription's position in one
// partition. It follows a *feed*, the partition's new batches, and pushes to an *outlet*, its connection.
//
// All three live in native code, and each has a TypeScript object that makes its decisions (reader.ts, feed.ts and outlet.ts).
// They share an integer id. When native code needs something, such as a read from disk, it queues an event under that id, and
// `handleEvents` passes it to the object.

import type { CursorEvent, NativeCursors } from '../../native/cursors.js';

/** A reader, a feed or an outlet. */
export interface CursorEventTarget {
  onEvent(event: CursorEvent): void;
}

/** This thread's native cursors (native/src/push), which the fast path runs. Routes their events. */
export class Cursors {
  readonly native: NativeCursors;
  readonly #wake: () => void;
  readonly #targets = new Map<number, CursorEventTarget>();
  /** The events that are still to be handled, newest first. */
  #events: CursorEvent[] = [];
  #lastId = 0;

  /** `wake` schedules the next run of the fast path. */
  constructor(native: NativeCursors, wake: () => void) {
    this.native = native;
    this.#wake = wake;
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
    this.#wake();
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
}
