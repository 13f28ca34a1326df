import { onTestFinished } from 'vitest';
import { Cursors } from '../../../ts/gateway/subscriptions/cursors.js';
import { recordWork } from '../../../ts/native/codec.js';
import { createConnectionLimiter } from '../../../ts/native/connection-limiter.js';
import type { CursorSettings } from '../../../ts/native/cursors.js';
import { createDoorbell } from '../../../ts/native/wakeup.js';
import { keyReads } from './key-reads.js';
import { ManualClock } from './memory-cluster.js';
import { defaultSettings } from './settings.js';
import { TestThread } from './test-thread.js';

const poolSize = 512 << 10;
const settings = {
  ...defaultSettings,
  kafka: { ...defaultSettings.kafka, poolSize },
  webSockets: { ...defaultSettings.webSockets, poolSize },
};

/** A model starts thousands of harnesses, so those of a test share one thread. Only the newest has open sockets, and runs. */
let shared: { readonly thread: TestThread; newest?: ManualFastPath } | undefined;

function openThread(): TestThread {
  const monotonicMs = () => shared?.newest?.clock.nowMs ?? 0;
  const thread = new TestThread({ monotonicMs, wallMs: monotonicMs, after: () => () => undefined });
  thread.loop.stop();
  onTestFinished(() => {
    shared?.newest?.close();
    shared = undefined;
    return thread.closeAfter(Promise.resolve());
  });
  return thread;
}

/**
 * Test fixture: a real fast path that the event loop never runs, so that a seed fixes the order of everything. It runs in a
 * microtask after its cursors have changed or its clock has advanced.
 */
export class ManualFastPath {
  readonly clock = new ManualClock();
  /** The options of `Subscriptions` that concern the cursors. Work never waits for a turn. */
  readonly options;
  readonly #doorbell = createDoorbell();
  readonly #thread: TestThread;
  readonly #listeners: ReturnType<TestThread['openListeners']>;
  #isScheduled = false;

  constructor(changes: Partial<CursorSettings>, unsentSizeMax = settings.unsentSizeMax) {
    shared ??= { thread: openThread() };
    shared.newest?.close();
    shared.newest = this;
    this.#thread = shared.thread;
    this.#listeners = shared.thread.openListeners(settings, createConnectionLimiter(1), this.#doorbell.id);
    // This stops only its timer and its doorbell.
    this.#listeners.kafka.close();
    const wanted = { pushSizeMax: 1 << 20, roundSize: 1000, latestValuesSizeMax: 1 << 20, stepCost: 1024, ...changes };
    const native = this.#listeners.kafka.fastPath.native.binding.openCursors(wanted, unsentSizeMax);
    this.clock.onAdvanced = () => this.#schedule();
    this.options = {
      shard: 0,
      keyReads,
      countCaughtUp: () => undefined,
      countScanned: () => undefined,
      records: recordWork,
      stepQueue: { run: (work: () => unknown) => void work(), mustYield: false, continueLater: queueMicrotask },
      pushSizeMax: wanted.pushSizeMax,
      cursors: new Cursors(native, () => this.#schedule()),
    };
  }

  /** Runs until a run has no event. Work that exceeds the budget of that run waits for the next call. */
  run(): void {
    const { net } = this.#listeners.webSockets;
    while (shared?.newest === this) {
      // The shard's tick sets the native clock, and runs the fast path.
      this.#thread.shard.shard.tick();
      net.tick(this.clock.nowMs, noSocketEvents);
      if (net.rejectionsCount === 0) return;
      this.options.cursors.handleEvents();
    }
  }

  close(): void {
    this.#listeners.kafka.net.shut();
    this.#listeners.webSockets.shut();
  }

  #schedule(): void {
    if (this.#isScheduled) return;
    this.#isScheduled = true;
    queueMicrotask(() => {
      this.#isScheduled = false;
      this.run();
    });
  }
}

/** Nothing listens, so there are no connections. */
const noSocketEvents = {} as never;
