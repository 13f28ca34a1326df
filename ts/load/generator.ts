// One thread of the load generator of `millrace load`: its share of a run's producers and consumers. run.ts calls the methods of
// `Generator` from the main thread: `prepare`, `start`, then `sample` twice a second, and at the end the checks.
//
// A record is "due" at its scheduled send time, from which its latencies count. A "lane" is a partition, or a key if consumers
// filter by key. A "reading" is a set of lanes whose records must each arrive once, with the consumers that read them. A "page"
// simulates a browser tab that shows the latest value of one key. The "read-back" reads the partitions again after the run, to
// find lost records.

import { assert } from '@millrace/common/assert';
import { slicesOf } from '@millrace/common/collections';
import { messageOf } from '@millrace/common/result';
import type { ClientKinds, Driver, DriverEvents, OnRecord, Selection, Target } from './driver.js';
import type { Configs } from './expiry.js';
import { encodeHistogram, type Histogram, newHistogram } from './histograms.js';
import { KafkaDriver } from './kafka-driver.js';
import { clockUs, Pacer } from './pacing.js';
import { beatMs, Producers } from './producers.js';
import { ReadBack } from './read-back.js';
import { addChecks, keyText, RecordCheck, type Removed, type SequenceCounts, type Subscription, valueLayout } from './records.js';
import { WebSocketDriver } from './websocket-driver.js';
import { hasGroups, readsOneKey, type Workload } from './workload.js';

export function openDriver(target: Target, events: DriverEvents, kinds?: ClientKinds): Driver {
  return target.protocol === 'kafka' ? new KafkaDriver(target, events, kinds) : new WebSocketDriver(target, events, kinds);
}

/** A subscription and its consumers. All of them run on one thread, because they share the check of their records. */
export interface ReadingPlan extends Subscription {
  readonly consumers: readonly Selection[];
}

export interface ThreadPlan {
  readonly target: Target;
  readonly workload: Workload;
  readonly topics: readonly string[];
  readonly payloads: readonly string[] | undefined;
  /** This thread's producers, numbered across all topics. */
  readonly producers: readonly number[];
  readonly readings: readonly ReadingPlan[];
  /** The partitions that this thread reads back, numbered across all topics. */
  readonly partitions: readonly number[];
  readonly configs: Configs;
}

/** Lists the readings of a workload. Without subscriptions, each topic has one that checks the records afterwards. */
export function readingsOf(workload: Workload, topics: readonly string[]): readonly ReadingPlan[] {
  const { delivery, keys, consumers, subscriptions } = workload;
  const partitions = range(workload.partitions);
  return topics.flatMap((name, topic) =>
    range(Math.max(1, subscriptions)).flatMap((subscription): ReadingPlan[] => {
      const key = subscription % keys;
      if (readsOneKey(delivery)) return [{ topic, lanes: [key], consumers: [{ topic: name, partitions, key: keyText(key) }] }];
      const member = { topic: name, partitions, group: `${name}-${subscription}` };
      if (hasGroups(workload)) return [{ topic, lanes: partitions, consumers: range(consumers).map(() => member) }];
      return range(consumers).map((consumer) => {
        const lanes = partitions.filter((partition) => partition % consumers === consumer);
        return { topic, lanes, consumers: [{ topic: name, partitions: lanes }] };
      });
    }),
  );
}

export const range = (length: number) => Array.from({ length }, (_, index) => index);

/** Opening more connections at once would make logins wait for each other until they time out. */
const connectingMax = 16;
const notesMax = 10;

/** What a generator's thread serves. It has one run after another, so that its code stays compiled. */
export class Generator {
  #run: ThreadRun | undefined;

  /** Begins a run, and connects its producers. Returns an error message if that fails. */
  prepare(plan: ThreadPlan): Promise<string | undefined> {
    this.#run = new ThreadRun(plan);
    return this.#run.connectProducers().then(() => undefined, messageOf);
  }

  /**
   * Connects the consumers. The records that were due before `backlogEndUs` are the backlog. Returns an error message if that
   * fails.
   */
  startReading(backlogEndUs: number): Promise<string | undefined> {
    return this.#current.connectConsumers(backlogEndUs).then(() => undefined, messageOf);
  }

  /** Closes all pages, and opens them again as after a restart. Returns an error message if that fails. */
  reopenPages = () => this.#current.reopenPages().then(() => undefined, messageOf);
  start = (startUs: number) => this.#current.start(startUs);
  stopWriting = () => this.#current.producers?.stop();
  sample = () => this.#current.sample();
  sequenceCounts = () => this.#current.producers?.counts;
  check = (counts: SequenceCounts, removed: readonly Removed[]) => this.#current.check(counts, removed);
  watchRetention = (ms: number, counts: SequenceCounts) => void this.#current.readBack.watch(ms, counts);
  startReadBack = (counts: SequenceCounts) => void this.#current.readBack.run(counts);
  readBackState = () => this.#current.readBack.state;
  totals = () => this.#current.totals();
  close = async () => this.#run?.close();

  get #current(): ThreadRun {
    assert(this.#run !== undefined, 'a run begins with prepare');
    return this.#run;
  }
}

/** A thread's state during one run. Times are microseconds since the start of the run. */
class ThreadRun {
  producers: Producers | undefined;
  readonly readBack: ReadBack;
  readonly #plan: ThreadPlan;
  readonly #pacer: Pacer | undefined;
  readonly #driver: Driver;
  readonly #checks: RecordCheck[] = [];
  readonly #endToEnd = newHistogram();
  readonly #notes = new Set<string>();
  #failure: string | undefined;
  #startUs = 0;
  #beats: NodeJS.Timeout | undefined;
  #isClosed = false;
  #utilization = performance.eventLoopUtilization();
  #consumers: readonly { readonly selection: Selection; readonly check: RecordCheck }[] = [];
  /** The time until all consumers were ready, at first and after `reopenPages`, and the longest time that a table was stale. */
  readonly #pages = { arrivalSeconds: 0, returnSeconds: 0, staleSeconds: 0 };
  #deliveredCount = 0;
  /** Deliveries of measured records, the earliest due time among them and the time of the last. */
  readonly #measured = { count: 0, fromUs: Number.POSITIVE_INFINITY, endUs: 0 };
  /** Deliveries of backlog records, and the time of the last. */
  readonly #backlog = { count: 0, endUs: 0 };

  constructor(plan: ThreadPlan) {
    this.#plan = plan;
    this.#pacer = plan.workload.rate > 0 && plan.producers.length > 0 ? new Pacer() : undefined;
    const onFailure = (message: string) => {
      this.#failure ??= message;
    };
    const onNote = (message: string) => this.#notes.size < notesMax && this.#notes.add(message);
    this.#driver = openDriver(plan.target, { onFailure, onNote }, plan.workload);
    const sizes = plan.payloads?.map((payload) => valueLayout.payload + Buffer.byteLength(payload)) ?? [];
    const valueSizeMax = sizes.reduce((max, size) => Math.max(max, size), plan.workload.recordSize);
    this.readBack = new ReadBack(this.#driver, { ...plan, valueSizeMax, nowMs: () => this.#nowUs() / 1000 });
  }

  readonly #nowUs = () => clockUs() - this.#startUs;

  async connectProducers(): Promise<void> {
    const { workload, topics, producers } = this.#plan;
    await this.#pacer?.ready;
    const plans = await this.#connectAll(producers, async (index) => {
      const topic = Math.floor(index / workload.producers);
      const writer = await this.#driver.openWriter(topics[topic] as string, workload.partitions);
      return { topic, producer: index % workload.producers, writer };
    });
    const share = producers.length / (workload.topics * workload.producers);
    if (share > 0) this.producers = new Producers(workload, plans, share, this.#nowUs, this.#plan.payloads);
  }

  async connectConsumers(backlogEndUs: number): Promise<void> {
    this.#consumers = this.#plan.readings.flatMap((reading) => {
      const check = new RecordCheck(this.#plan.workload, reading);
      this.#checks.push(check);
      return reading.consumers.map((selection) => ({ selection, check }));
    });
    this.#pages.arrivalSeconds = await this.#openReaders(backlogEndUs);
  }

  async reopenPages(): Promise<void> {
    this.#pages.staleSeconds = (this.#driver.closePages?.() ?? 0) / 1000;
    for (const check of this.#checks) check.forgetRow();
    this.#pages.returnSeconds = await this.#openReaders(Number.NEGATIVE_INFINITY);
  }

  /** Returns the seconds that it took. */
  async #openReaders(backlogEndUs: number): Promise<number> {
    const startUs = clockUs();
    await this.#connectAll(this.#consumers, ({ selection, check }) =>
      this.#driver.openReader(selection, this.#receiver(check, backlogEndUs)),
    );
    return (clockUs() - startUs) / 1e6;
  }

  async #connectAll<Item, Connected>(items: readonly Item[], connect: (item: Item) => Promise<Connected>): Promise<Connected[]> {
    const connected: Connected[] = [];
    for (const slice of slicesOf(items, connectingMax)) {
      if (this.#isClosed) throw new Error('the run has ended');
      connected.push(...(await Promise.all(slice.map(connect))));
    }
    return connected;
  }

  #receiver(check: RecordCheck, backlogEndUs: number): OnRecord {
    const measured = this.#measured;
    const backlog = this.#backlog;
    let batch: Uint8Array | undefined;
    let view: DataView;
    let nowUs = 0;
    return (bytes, from, end, partition, offset) => {
      if (bytes !== batch) {
        batch = bytes;
        view = new DataView(bytes.buffer, bytes.byteOffset, bytes.length);
        nowUs = this.#nowUs();
      }
      if (!check.add(view, from, end, partition, offset)) return;
      this.#deliveredCount++;
      const dueUs = view.getFloat64(from + valueLayout.dueUs, true);
      if (dueUs < backlogEndUs) {
        backlog.count++;
        backlog.endUs = nowUs;
      } else if (bytes[from + valueLayout.isMeasured] === 1 && dueUs <= nowUs) {
        this.#endToEnd.recordValue(Math.round(nowUs - dueUs));
        measured.count++;
        measured.endUs = nowUs;
        if (dueUs < measured.fromUs) measured.fromUs = dueUs;
      }
    };
  }

  start(startUs: number): void {
    const { producers } = this;
    this.#startUs = startUs;
    this.#utilization = performance.eventLoopUtilization();
    if (producers === undefined) return;
    this.#beats = setInterval(() => producers.beatsCount++, beatMs);
    if (this.#pacer === undefined) producers.write();
    else this.#pacer.start(startUs + producers.firstDueUs, producers.roundUs, () => producers.write());
  }

  /** The counts so far, and the latencies and the busy time since the previous sample. */
  sample() {
    const { producers } = this;
    // Writing must also end if no tick or acknowledgement arrives.
    producers?.write();
    if (producers?.isWriting === false) this.#pacer?.stop();
    const before = this.#utilization;
    this.#utilization = performance.eventLoopUtilization();
    return {
      isWriting: producers?.isWriting ?? false,
      isWarm: producers?.isWarm ?? true,
      counts: {
        sent: producers?.sentCount ?? 0,
        acknowledged: producers?.acknowledgedCount ?? 0,
        delivered: this.#deliveredCount,
        backlog: this.#backlog.count,
      },
      acknowledgement: take(producers?.acknowledgement),
      endToEnd: take(this.#endToEnd),
      busyMs: this.#utilization.active - before.active,
      failure: this.#failure,
      stall: producers?.currentStall(),
    };
  }

  check(counts: SequenceCounts, removed: readonly Removed[]) {
    const removedById = new Map(removed.map((each) => [each.id, each]));
    const sums = addChecks(this.#checks.map((check) => check.result(counts, removedById)));
    return { ...sums, examples: sums.examples.slice(0, notesMax) };
  }

  totals() {
    const { producers } = this;
    return {
      rate: producers?.measuredRate ?? 0,
      seconds: producers?.measuredSeconds ?? 0,
      unsent: producers?.unsentCount ?? 0,
      stalls: producers?.stalls() ?? [],
      sendDelay: take(producers?.sendDelay),
      redelivered: this.#checks.reduce((sum, { redeliveredCount }) => sum + redeliveredCount, 0),
      measured: this.#measured,
      backlog: this.#backlog,
      pages: this.#pages,
      notes: [...this.#notes],
    };
  }

  async close(): Promise<void> {
    this.#isClosed = true;
    clearInterval(this.#beats);
    this.#pacer?.stop();
    await this.#driver.close();
  }
}

/** Encodes a histogram and empties it. */
function take(histogram: Histogram | undefined): string {
  if (histogram === undefined) return '';
  const encoded = encodeHistogram(histogram);
  histogram.reset();
  return encoded;
}
