import { ok, type Result } from '@millrace/common/result';
import { type Failure, resultOf } from './failure.js';
import type { BindingTrace } from './generated/addon.js';
import { loadAddon } from './load.js';

/** Kinds of trace markers. The payload of an `ack` marker is the whole output line. */
export const noteKinds = { ack: 1 } as const;

/** A trace of all I/O on a data directory, for a checker that rebuilds the states a crash could have left. */
export class IoTrace {
  readonly native: BindingTrace;

  private constructor(native: BindingTrace) {
    this.native = native;
  }

  /** Creates the trace file, replacing any existing one. */
  static create(path: string): Result<IoTrace, Failure> {
    const created = resultOf(loadAddon().createTrace(path));
    return created.ok ? ok(new IoTrace(created.value)) : created;
  }

  /** Appends a marker. On return, the kernel has the marker and everything before it. */
  note(kind: number, bytes: Uint8Array): void {
    this.native.note(kind, bytes);
  }

  /** Returns a failure if part of the trace could not be written. */
  flush(): Failure | undefined {
    return this.native.flush() ?? undefined;
  }
}
