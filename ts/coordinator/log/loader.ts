import { stackOfContained } from '@millrace/common/assert';
import { type Clock, expiryTimeOf } from '@millrace/common/clock';
import type { Failure } from '@millrace/protocol/errors';
import type { CoordinatorLog, LogMarker, LogRecord } from '../../model/groups/group-ports.js';

/** Why a coordinator is not serving. */
export type Unavailable = 'coordinator-load-in-progress' | 'coordinator-not-available' | 'not-coordinator';

/** Only a log that transactions write to has markers. */
interface MarkerListener {
  applyMarker?(marker: LogMarker): void;
}

/** Rebuilds a coordinator's state from the records of its log. */
export interface LogReplay extends MarkerListener {
  applyAll(records: readonly LogRecord[]): void;
  /** Describes the first unreadable record, if any. */
  readonly problem: string | undefined;
}

/**
 * The log and the clock for the state from one load. Their callbacks run under `Loader.guard`, and are ignored once that state
 * has been dropped.
 */
export interface GuardedPorts {
  readonly log: Pick<CoordinatorLog, 'append'>;
  readonly clock: Clock;
  /** Runs a callback of any other port in the same way. */
  guard(callback: () => void): void;
}

export interface LoaderOptions<R, S> {
  readonly log: CoordinatorLog;
  readonly clock: Clock;
  readonly settings: { readonly reloadDelayMs: number; readonly reloadDelayMsMax: number };
  newReplay(): R;
  /** Starts to serve the loaded state. */
  serve(replay: R, ports: GuardedPorts): S;
  /** Called once `serving` is set. */
  onServing?(): void;
  /** Called when the state has been dropped. All pending requests must fail with `error`. */
  onStopped(error: Unavailable): void;
  /** Called after a failure that the operator should know about, with the end of a sentence that describes it. */
  onFailure(description: string): void;
  /** Called for each exception, before `onFailure`. */
  onException(): void;
}

type Phase<S> =
  | { readonly name: 'loading' }
  | { readonly name: 'serving'; readonly serving: S }
  | { readonly name: 'backoff'; readonly error: Unavailable; readonly cancel: () => void }
  | { readonly name: 'closed' };

/** Failures which show that another node leads the partition. The metadata update that closes this coordinator is on its way. */
const leadershipErrors: ReadonlySet<Failure['error']> = new Set(['not-leader', 'leader-changed']);
/** Failures that end as soon as other nodes return, so that a long backoff would only prolong the outage. */
const replicationErrors: ReadonlySet<Failure['error']> = new Set([
  'not-enough-replicas',
  'not-enough-replicas-after-append',
  'timed-out',
]);

/**
 * Loads the log of a group or transaction coordinator, and loads it again after a failure.
 *
 * When an append fails, all pending requests fail with `coordinator-not-available`, the state is dropped, and the log is
 * reloaded after a backoff. Nothing is rolled back in memory, because a failed append may still be in the log after the
 * next start, and only the log can tell. If the append failed because this node no longer leads the partition, the error
 * is `not-coordinator` instead.
 *
 * An exception may leave the state half changed, so it has the same effect. For the log, that is no different from a crash.
 */
export class Loader<R extends LogReplay, S extends MarkerListener & { close(): void }> {
  readonly #options: LoaderOptions<R, S>;
  #phase: Phase<S> = { name: 'loading' };
  /** The start time of the last backoff. The next field is its duration. */
  #backoffStartedMs = Number.NEGATIVE_INFINITY;
  #backoffMs = 0;
  /** How often the state has been dropped. */
  #stopsCount = 0;
  #isGuarding = false;

  constructor(options: LoaderOptions<R, S>) {
    this.#options = options;
    this.#load();
  }

  get serving(): S | undefined {
    return this.#phase.name === 'serving' ? this.#phase.serving : undefined;
  }

  /** `undefined` while the coordinator is serving. */
  get unavailable(): Unavailable | undefined {
    const phase = this.#phase;
    if (phase.name === 'backoff') return phase.error;
    if (phase.name === 'loading') return 'coordinator-load-in-progress';
    return phase.name === 'closed' ? 'not-coordinator' : undefined;
  }

  /**
   * Runs code that uses the loaded state. If it throws, the state is dropped and reloaded, and `onThrown` is called to describe
   * the failed work for the log. Only the outermost of nested calls catches, because the code between them would otherwise
   * continue with the dropped state.
   */
  guard(action: () => void, onThrown = () => 'background work'): void {
    if (this.#isGuarding) {
      action();
      return;
    }
    this.#isGuarding = true;
    try {
      action();
    } catch (error) {
      const stack = stackOfContained(error);
      this.#options.onException();
      this.backOff({ error: 'internal', message: `internal error in ${onThrown()}: ${stack}` });
    } finally {
      this.#isGuarding = false;
    }
  }

  /** Drops the state after a failed append or load, and schedules the next load. */
  backOff({ error, message = error }: Failure): void {
    const { clock, onFailure } = this.#options;
    if (this.#phase.name === 'closed') return;
    if (this.#phase.name === 'backoff') this.#phase.cancel();
    this.#backoffMs = this.#nextBackoffMs(clock.monotonicMs(), error);
    this.#backoffStartedMs = clock.monotonicMs();
    const cancel = clock.after(this.#backoffMs, () => this.#load());
    const isDeposed = leadershipErrors.has(error);
    const unavailable = isDeposed ? 'not-coordinator' : 'coordinator-not-available';
    this.#stop({ name: 'backoff', error: unavailable, cancel }, unavailable);
    if (!isDeposed) onFailure(`failed and will reload in ${Math.ceil(this.#backoffMs / 1000)} s: ${message}`);
  }

  close(): void {
    if (this.#phase.name === 'backoff') this.#phase.cancel();
    this.#stop({ name: 'closed' }, 'not-coordinator');
  }

  #load(): void {
    const { log, newReplay, serve, onServing } = this.#options;
    const phase: Phase<S> = { name: 'loading' };
    this.#phase = phase;
    const replay = newReplay();
    const isCurrent = () => this.#phase === phase;
    // A load cannot be cancelled, so an exception during the replay is kept and thrown when the load ends.
    let thrown: { readonly error: unknown } | undefined;
    const replaying = (action: () => void) => {
      try {
        if (isCurrent() && thrown === undefined) action();
      } catch (error) {
        thrown = { error };
      }
    };
    const startServing = () => {
      if (thrown !== undefined) throw thrown.error;
      this.#phase = { name: 'serving', serving: serve(replay, this.#guardedPorts()) };
      onServing?.();
    };
    log.load(
      (records) => replaying(() => replay.applyAll(records)),
      (result) => {
        if (!isCurrent()) return;
        if (!result.ok) return this.backOff(result.error);
        if (replay.problem !== undefined) return this.backOff({ error: 'corrupt-log', message: replay.problem });
        this.guard(startServing, () => 'the load');
      },
      (marker) => {
        if (isCurrent()) replaying(() => replay.applyMarker?.(marker));
        else this.guard(() => this.serving?.applyMarker?.(marker));
      },
    );
  }

  #guardedPorts(): GuardedPorts {
    const { log, clock } = this.#options;
    const stopsCount = this.#stopsCount;
    const guard = (callback: () => void) => {
      if (this.#stopsCount === stopsCount) this.guard(callback);
    };
    return {
      guard,
      log: { append: (records, done, transaction) => log.append(records, (result) => guard(() => done(result)), transaction) },
      clock: {
        monotonicMs: () => clock.monotonicMs(),
        wallMs: () => clock.wallMs(),
        expiryMs: () => expiryTimeOf(clock),
        after: (delayMs, callback) => clock.after(delayMs, () => guard(callback)),
      },
    };
  }

  /** Backs off exponentially on repeated failures, because the disk may keep rejecting appends and each reload can be long. */
  #nextBackoffMs(nowMs: number, error: Failure['error']): number {
    const { reloadDelayMs, reloadDelayMsMax } = this.#options.settings;
    const isSoon = nowMs - this.#backoffStartedMs < 3 * this.#backoffMs;
    const delayMsMax = replicationErrors.has(error) ? 2 * reloadDelayMs : reloadDelayMsMax;
    return isSoon ? Math.min(2 * this.#backoffMs, delayMsMax) : reloadDelayMs;
  }

  #stop(phase: Phase<S>, error: Unavailable): void {
    this.#stopsCount += 1;
    this.serving?.close();
    this.#phase = phase;
    this.#options.onStopped(error);
  }
}
