// One run of a workload on this machine: it divides the clients among the threads, samples them, waits for the last record,
// and reads the log back.
//
// Each thread runs a `Generator` (generator.ts), and load-test.ts calls `prepare`, `measure` and `close`. A run warms up,
// measures, and then drains: it waits until all records are acknowledged and delivered. Reading the log back then shows whether
// the cluster still has every acknowledged record. A "stall" is a wait of a second or more for a partition's next
// acknowledgement, and a "page" simulates a browser tab that shows the latest value of one key.

import { cpus, hostname } from 'node:os';
import { Worker } from 'node:worker_threads';
import { sleep, unlessAborted } from '@millrace/common/async';
import { systemClock } from '@millrace/common/clock';
import { ThreadChannel } from '../rpc/thread-channel.js';
import { deliveryTimeoutMs, type Target } from './driver.js';
import { type Configs, limitsOf } from './expiry.js';
import { longestStalls, type Stall, stallsBeyond } from './faults.js';
import { type Generator, range, readingsOf } from './generator.js';
import { addHistograms, encodeHistogram, newHistogram, percentileMs } from './histograms.js';
import { clockUs } from './pacing.js';
import { noReadCounts } from './read-back.js';
import { addChecks, addCounts, type Findings, type Removed, type SequenceCounts } from './records.js';
import { type MachineResult, saturated, slowestPages } from './result.js';
import { countText, readsLive, sequencesCount, storedCount, type Workload } from './workload.js';

/** The bundle of generator-worker.ts. The path works from ts/load, dist/load and dist/program. */
const workerFile = new URL('../../dist/program/generator-worker.js', import.meta.url);

/** The generator's threads. They serve one run after another. */
export class Threads {
  readonly #crash = new AbortController();
  readonly #workers: Worker[] = [];
  readonly #channels: ThreadChannel<Generator>[] = [];
  readonly #countMax: number;

  constructor(countMax: number) {
    this.#countMax = countMax;
  }

  get count(): number {
    return this.#channels.length;
  }

  /** Starts a thread for each of `jobsCount` jobs, up to the limit. Threads that exist already are kept. */
  grow(jobsCount: number): void {
    while (this.count < Math.min(jobsCount, this.#countMax)) {
      const worker = new Worker(workerFile).on('error', (error) => this.#crash.abort(error));
      this.#workers.push(worker);
      this.#channels.push(new ThreadChannel<Generator>(worker, { keepsThreadAlive: true }));
    }
  }

  /** Makes a call on every thread. Rejects if a thread has crashed. */
  all<T>(call: (generator: ThreadChannel<Generator>['call'], index: number) => Promise<T>): Promise<T[]> {
    return unlessAborted(Promise.all(this.#channels.map((channel, index) => call(channel.call, index))), this.#crash.signal);
  }

  async terminate(): Promise<void> {
    await Promise.all(this.#workers.map((worker) => worker.terminate()));
  }
}

/** The state of a run at the latest sample. */
export interface RunProgress {
  readonly phase: 'warming up' | 'measuring' | 'draining' | 'reading back';
  /** The share of the acknowledged records that has been read back. */
  readonly readShare?: number;
  readonly seconds: number;
  /** How long the current stall has lasted. */
  readonly stallSeconds?: number | undefined;
  /** Records per second since the previous sample. */
  readonly acknowledgedRate: number;
  readonly deliveredRate: number;
  readonly acknowledgementP99Ms?: number | undefined;
  readonly endToEndP99Ms?: number | undefined;
}

const sampleMs = 500;
/** A longer run merges samples, so that its timeline has about this many points. */
const pointsCount = 240;
/** How long a run waits for its last records while none is acknowledged or delivered. The clients retry for about as long. */
const patienceMs = deliveryTimeoutMs;
const returnMsMax = 600_000;
const patienceAfterFailureMs = 3_000;
/** After consumers have been idle for this long, the log is read back to see whether their last records still exist. */
const suspicionMs = 5_000;
/** The read-back of a failed run gives up after `failedMs` without a record, and an interruption leaves it `interruptedMs`. */
const readBackLimits = { failedMs: 30_000, interruptedMs: 2_000 };
const readBackPollMs = 100;
/** How often the log start offsets are checked within `retention.ms`. With `retention.bytes`, it is at least every `sizeMs`. */
const retentionChecks = { count: 20, sizeMs: 2_000 };
const notesMax = 10;
const nothingMeasured =
  'no record was due after the warm-up; check whether the cluster stalled, or raise --rate, --duration or --max-bytes';

type Sample = ReturnType<Generator['sample']>;
type Checked = Pick<MachineResult, 'findings' | 'examples' | 'readBack'> & {
  readonly problem: string | undefined;
  readonly removed: readonly Removed[];
};
const noCounts = (): Sample['counts'] => ({ sent: 0, acknowledged: 0, delivered: 0, backlog: 0 });

export class LoadRun {
  readonly #threads: Threads;
  readonly #workload: Workload;
  readonly #signal: AbortSignal;
  readonly #acknowledgement = newHistogram();
  readonly #endToEnd = newHistogram();
  readonly #points: MachineResult['points'][number][] = [];
  #point = newPoint(0, noCounts());
  #counts = noCounts();
  #startUs = 0;
  #sampledUs = 0;
  #backlogEndUs = 0;
  #failure: string | undefined;
  /** The generator's own load while it writes, and while it reads a backlog. */
  readonly #loads = { writing: new GeneratorLoad(), catchingUp: new GeneratorLoad() };
  #usage = readUsage();
  #limits = limitsOf({});
  #retentionCheckedMs = 0;
  /**
   * The periods in which a thread was saturated, in a run with requests. The generator also serves those requests, so a wait in
   * these periods is not the cluster's stall.
   */
  readonly #busySpans: Stall[] = [];

  /** Aborting `signal` ends the run early, with the figures so far. */
  constructor(threads: Threads, workload: Workload, signal: AbortSignal) {
    this.#threads = threads;
    this.#workload = workload;
    this.#signal = signal;
  }

  /** Connects the clients. Throws if one cannot connect. */
  async prepare(target: Target, topics: readonly string[], configs: Configs, payloads?: readonly string[]): Promise<void> {
    this.#limits = limitsOf(configs);
    const workload = this.#workload;
    const producers = range(workload.topics * workload.producers);
    const readings = readingsOf(workload, topics);
    this.#threads.grow(producers.length + readings.length);
    const { count } = this.#threads;
    const prepare = this.#threads.all((generator, thread) =>
      generator.prepare({
        target,
        workload,
        topics,
        payloads,
        configs,
        partitions: range(workload.topics * workload.partitions).filter((index) => index % count === thread),
        producers: producers.filter((index) => index % count === thread),
        readings: readings.filter((_, index) => (producers.length + index) % count === thread),
      }),
    );
    let problem = (await unlessAborted(prepare, this.#signal)).find(Boolean);
    if (problem === undefined && readsLive(workload)) problem = await unlessAborted(this.#startReading(), this.#signal);
    if (problem !== undefined) throw new Error(`a client could not start: ${problem}`);
  }

  async #startReading(): Promise<string | undefined> {
    return (await this.#threads.all((generator) => generator.startReading(this.#backlogEndUs))).find(Boolean);
  }

  async measure(onProgress: (progress: RunProgress) => void): Promise<MachineResult> {
    const { subscriptions, backlogSize, recordSize } = this.#workload;
    this.#startUs = clockUs();
    this.#usage = readUsage();
    await this.#threads.all((generator) => generator.start(this.#startUs));
    let isReading = readsLive(this.#workload);
    let isWriting = true;
    let progressUs = 0;
    let isComplete = false;
    let early: Checked | undefined;
    while (!isComplete) {
      await sleep(systemClock, sampleMs - ((this.#nowUs() / 1000) % sampleMs), this.#signal);
      // The signal is read once. If the run ended with producers still writing, their newest records would count as unexpected.
      const isInterrupted = this.#signal.aborted;
      if (isInterrupted || this.#failure !== undefined) await this.#threads.all((generator) => generator.stopWriting());
      const before = this.#counts;
      const wasWriting = isWriting;
      isWriting = await this.#sample(wasWriting, onProgress);
      if (isInterrupted) break;
      await this.#watchRetention();
      const { sent, acknowledged, delivered } = this.#counts;
      const hasBacklog = subscriptions > 0 && acknowledged * recordSize >= backlogSize;
      if (wasWriting || acknowledged !== before.acknowledged || delivered !== before.delivered) progressUs = this.#sampledUs;
      const idleMs = (this.#sampledUs - progressUs) / 1000;
      if (!isReading && (hasBacklog || (!isWriting && (sent === acknowledged || this.#failure !== undefined)))) {
        isReading = true;
        this.#backlogEndUs = this.#nowUs();
        this.#startReading().then(
          (problem) => (this.#failure ??= problem),
          // The next call to the crashed thread reports it.
          () => undefined,
        );
      } else if (idleMs > (this.#failure === undefined ? patienceMs : patienceAfterFailureMs)) break;
      // Finish only after a sample in which nothing arrived, so that a duplicate that follows the last record is seen too.
      else if (idleMs > 0 && sent === acknowledged) isComplete = (await this.#check(early?.removed)).findings.undelivered === 0;
      if (isComplete || early !== undefined || idleMs < suspicionMs || sent > acknowledged) continue;
      early = await this.#readBack(onProgress);
      if (early.findings.lost > 0 || early.problem !== undefined) return this.#result(early);
    }
    if (isComplete && this.#workload.delivery === 'table') await this.#reopenPages();
    return this.#result(await this.#readBack(onProgress));
  }

  /** Every page must have its key's last record as soon as it is live again. */
  async #reopenPages(): Promise<void> {
    const reopening = this.#threads.all((generator) => generator.reopenPages());
    const problems = await unlessAborted(reopening, AbortSignal.any([this.#signal, AbortSignal.timeout(returnMsMax)])).catch(
      () => [`the pages were not all live again within ${returnMsMax / 1000} s`],
    );
    this.#failure ??= problems.find(Boolean);
  }

  async close(): Promise<void> {
    await this.#threads.all((generator) => generator.close());
  }

  #nowUs(): number {
    return clockUs() - this.#startUs;
  }

  async #watchRetention(): Promise<void> {
    const { ageMs, size } = this.#limits;
    const ms = this.#nowUs() / 1000;
    const waitedMs = ms - this.#retentionCheckedMs;
    if (waitedMs < ageMs / retentionChecks.count && !(Number.isFinite(size) && waitedMs >= retentionChecks.sizeMs)) return;
    this.#retentionCheckedMs = ms;
    const sums = await this.#sequenceCounts();
    await this.#threads.all((generator) => generator.watchRetention(ms, sums));
  }

  /** Collects the threads' samples, and returns whether any thread is still writing. */
  async #sample(wasWriting: boolean, onProgress: (progress: RunProgress) => void): Promise<boolean> {
    const samples = await this.#threads.all((generator) => generator.sample());
    const before = this.#counts;
    const beforeUs = this.#sampledUs;
    const usageBefore = this.#usage;
    this.#sampledUs = this.#nowUs();
    this.#usage = readUsage();
    this.#counts = samples.reduce((sums, { counts }) => addCounts(sums, counts), noCounts());
    this.#failure ??= samples.find(({ failure }) => failure)?.failure;
    const isWriting = samples.some((sample) => sample.isWriting);
    const isWarm = samples.every((sample) => sample.isWarm);
    const elapsedMs = (this.#sampledUs - beforeUs) / 1000;
    const acknowledgedCount = this.#counts.acknowledged - before.acknowledged;

    const addLoad = (load: GeneratorLoad) => load.add(samples, elapsedMs, acknowledgedCount, usageBefore, this.#usage);
    // The sample in which writing ends is partly idle. It counts only if the run is too short to have another.
    if (wasWriting && (isWriting ? isWarm : this.#loads.writing.isEmpty)) addLoad(this.#loads.writing);
    if (this.#counts.backlog > before.backlog) addLoad(this.#loads.catchingUp);
    if (this.#workload.delivery === 'request' && samples.some(({ busyMs }) => busyMs >= saturated * elapsedMs))
      this.#busySpans.push({ fromSecond: beforeUs / 1e6, seconds: elapsedMs / 1000 });
    const stalls = longestStalls(samples.flatMap(({ stall }) => stall ?? []));

    const acknowledgement = addHistograms(samples.map((sample) => sample.acknowledgement));
    const endToEnd = addHistograms(samples.map((sample) => sample.endToEnd));
    for (const sum of [this.#acknowledgement, this.#point.acknowledgement]) sum.add(acknowledgement);
    for (const sum of [this.#endToEnd, this.#point.endToEnd]) sum.add(endToEnd);
    const pointUs = ((this.#workload.warmupSeconds + this.#workload.durationSeconds) * 1e6) / pointsCount;
    // A long drain gets fewer and fewer points, so that their number stays bounded.
    const stretch = 2 ** Math.floor(Math.max(0, this.#points.length - pointsCount) / 16);
    if (this.#sampledUs - this.#point.fromUs >= Math.max(pointUs, sampleMs * 500) * stretch) this.#endPoint();

    const p99Ms = (histogram: typeof endToEnd) => (histogram.totalCount === 0 ? undefined : percentileMs(histogram, 99));
    onProgress({
      phase: isWriting ? (isWarm ? 'measuring' : 'warming up') : 'draining',
      seconds: this.#sampledUs / 1e6,
      stallSeconds: stallsBeyond(stalls, this.#busySpans)[0]?.seconds,
      acknowledgedRate: (acknowledgedCount * 1000) / elapsedMs,
      deliveredRate: ((this.#counts.delivered - before.delivered) * 1000) / elapsedMs,
      acknowledgementP99Ms: p99Ms(acknowledgement),
      endToEndP99Ms: p99Ms(endToEnd),
    });
    return isWriting;
  }

  #endPoint(): void {
    const { fromUs, counts, acknowledgement, endToEnd } = this.#point;
    const perSecond = (name: keyof typeof counts) => ((this.#counts[name] - counts[name]) * 1e6) / (this.#sampledUs - fromUs);
    this.#points.push({
      second: this.#sampledUs / 1e6,
      acknowledgedRate: perSecond('acknowledged'),
      deliveredRate: perSecond('delivered'),
      acknowledgement: encodeHistogram(acknowledgement),
      endToEnd: encodeHistogram(endToEnd),
    });
    this.#point = newPoint(this.#sampledUs, this.#counts);
  }

  async #sequenceCounts(): Promise<SequenceCounts> {
    const length = sequencesCount(this.#workload);
    const sums: SequenceCounts = { sent: new Float64Array(length), acknowledged: new Float64Array(length) };
    for (const counts of await this.#threads.all((generator) => generator.sequenceCounts())) {
      for (const name of ['sent', 'acknowledged'] as const)
        for (const [id, count] of counts?.[name].entries() ?? []) (sums[name][id] as number) += count;
    }
    return sums;
  }

  /** Compares the log with what the producers have sent. They must have stopped writing. */
  async #readBack(onProgress: (progress: RunProgress) => void): Promise<Checked> {
    const threads = this.#threads;
    const sums = await this.#sequenceCounts();
    const acknowledged = sums.acknowledged.reduce((sum, count) => sum + count, 0);
    const stored = storedCount(this.#workload, acknowledged);
    this.#counts = { ...this.#counts, acknowledged };
    await threads.all((generator) => generator.startReadBack(sums));
    let readCount = 0;
    let idleMs = 0;
    let interruptedMs = 0;
    const idleMsMax = this.#failure === undefined ? patienceMs : readBackLimits.failedMs;
    for (;;) {
      await sleep(systemClock, readBackPollMs);
      const states = await threads.all((generator) => generator.readBackState());
      const { read, found, expired } = states.reduce((all, { counts }) => addCounts(all, counts), noReadCounts());
      idleMs = read > readCount ? 0 : idleMs + readBackPollMs;
      readCount = read;
      if (this.#signal.aborted) interruptedMs += readBackPollMs;
      const readShare = Math.min(1, read / Math.max(1, stored));
      onProgress({ phase: 'reading back', seconds: this.#nowUs() / 1e6, acknowledgedRate: 0, deliveredRate: 0, readShare });
      if (states.some(({ isDone }) => !isDone) && idleMs < idleMsMax && interruptedMs < readBackLimits.interruptedMs) continue;

      const { findings, examples } = addChecks(states);
      const unchecked = stored - found - expired - findings.lost;
      const reason = states.find(({ problem }) => problem)?.problem ?? `no record arrived for ${idleMs / 1000} s`;
      const problem = unchecked > 0 ? `the log could not be read back: ${reason}` : undefined;
      const removed = states.flatMap((state) => state.removed);
      return { findings, examples, readBack: { found, expired, unchecked }, problem, removed };
    }
  }

  /** Compares what the consumers have received with what the producers have sent. */
  async #check(removed: readonly Removed[] = []) {
    const sums = await this.#sequenceCounts();
    return addChecks(await this.#threads.all((generator) => generator.check(sums, removed)));
  }

  async #result(log: Checked): Promise<MachineResult> {
    const { findings, examples, missedCount } = await this.#check(log.removed);
    const totals = await this.#threads.all((generator) => generator.totals());
    const sum = (pick: (total: (typeof totals)[number]) => number) => totals.reduce((all, total) => all + pick(total), 0);
    const max = (pick: (total: (typeof totals)[number]) => number) => Math.max(...totals.map(pick));
    const { sent, acknowledged, delivered } = this.#counts;
    const unanswered = `${countText(sent - acknowledged)} records were not acknowledged within ${patienceMs / 1000} s`;
    const problem = this.#signal.aborted ? String(this.#signal.reason.message) : this.#failure;
    const isEmpty = this.#acknowledgement.totalCount === 0 && sum(({ unsent }) => unsent) === 0;
    const failure = problem ?? (sent > acknowledged ? unanswered : isEmpty ? nothingMeasured : log.problem);
    // A run that ends early has not waited for the records that were on their way, and a lost record cannot be delivered.
    if (failure !== undefined || log.findings.lost > 0) findings.undelivered = 0;
    // Without the log, a record that a consumer skipped cannot be told from an expired one. The run fails as unchecked.
    const { isCompacted, size, ageMs } = this.#limits;
    if (log.readBack.unchecked > 0 && (isCompacted || Number.isFinite(size) || ageMs <= this.#nowUs() / 1000)) findings.lost = 0;
    const missed =
      missedCount > 0 ? [`Consumers missed ${countText(missedCount)} of their records, which the log no longer has.`] : [];
    // A record that is lost or duplicated in the log would be counted once by each subscription. So if the read-back has found
    // any of a kind, its count replaces that of the consumers.
    for (const kind of Object.keys(findings) as (keyof Findings)[]) findings[kind] = log.findings[kind] || findings[kind];
    const readSeconds = (max(({ measured }) => measured.endUs) + max(({ measured }) => -measured.fromUs)) / 1e6;
    const { writing, catchingUp } = this.#loads;
    return {
      failure,
      counts: {
        sent,
        acknowledged,
        delivered,
        unsent: sum(({ unsent }) => unsent),
        redelivered: sum(({ redelivered }) => redelivered),
      },
      findings,
      examples: [...new Set([...log.examples, ...examples])].slice(0, notesMax),
      readBack: log.readBack,
      stalls: stallsBeyond(longestStalls(totals.flatMap(({ stalls }) => stalls)), this.#busySpans),
      notes: [...missed, ...new Set(totals.flatMap(({ notes }) => notes))].slice(0, notesMax),
      seconds: max(({ seconds }) => seconds),
      rate: sum(({ rate }) => rate),
      deliveryRate: readSeconds > 0 ? sum(({ measured }) => measured.count) / readSeconds : 0,
      backlogRecords: sum(({ backlog }) => backlog.count),
      backlogSeconds: Math.max(0, max(({ backlog }) => backlog.endUs) - this.#backlogEndUs) / 1e6,
      pages: this.#workload.delivery === 'table' ? slowestPages(totals.map(({ pages }) => pages)) : undefined,
      acknowledgement: encodeHistogram(this.#acknowledgement),
      endToEnd: encodeHistogram(this.#endToEnd),
      sendDelay: encodeHistogram(addHistograms(totals.map(({ sendDelay }) => sendDelay))),
      // The points after the last record only show the wait for a late duplicate.
      points: this.#points.slice(0, this.#points.findLastIndex((point) => point.acknowledgedRate + point.deliveredRate > 0) + 1),
      generator: {
        host: hostname(),
        threads: this.#threads.count,
        ...writing.summary(),
        catchUpBusy: catchingUp.summary().threadBusy,
      },
    };
  }
}

/** The point of the timeline that is being collected, with the counts at its beginning. */
function newPoint(fromUs: number, counts: Sample['counts']) {
  return { fromUs, counts, acknowledgement: newHistogram(), endToEnd: newHistogram() };
}

/** The CPU time of this process, and the idle and total time of all cores of the machine. */
function readUsage() {
  const { user, system } = process.cpuUsage();
  const times = cpus().map((core) => core.times);
  return {
    processMs: (user + system) / 1000,
    idleMs: times.reduce((sum, { idle }) => sum + idle, 0),
    coresMs: times.reduce((sum, { user, nice, sys, idle, irq }) => sum + user + nice + sys + idle + irq, 0),
  };
}

type Usage = ReturnType<typeof readUsage>;

/** How busy the generator was during some of a run's samples. */
class GeneratorLoad {
  readonly #busyMs: number[] = [];
  readonly #sums = { elapsedMs: 0, records: 0, processMs: 0, idleMs: 0, coresMs: 0 };

  get isEmpty(): boolean {
    return this.#sums.elapsedMs === 0;
  }

  add(samples: readonly Sample[], elapsedMs: number, records: number, before: Usage, after: Usage): void {
    for (const [thread, { busyMs }] of samples.entries()) this.#busyMs[thread] = (this.#busyMs[thread] ?? 0) + busyMs;
    this.#sums.elapsedMs += elapsedMs;
    this.#sums.records += records;
    for (const name of Object.keys(after) as (keyof Usage)[]) this.#sums[name] += after[name] - before[name];
  }

  summary() {
    const { elapsedMs, records, processMs, idleMs, coresMs } = this.#sums;
    const ratio = (part: number, whole: number) => (whole > 0 ? part / whole : 0);
    return {
      threadBusy: Math.min(1, ratio(Math.max(0, ...this.#busyMs), elapsedMs)),
      machineBusy: ratio(coresMs - idleMs, coresMs),
      cores: ratio(processMs, elapsedMs),
      recordsPerCoreSecond: ratio(records * 1000, processMs),
    };
  }
}
