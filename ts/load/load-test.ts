// A whole load test: the checks before any load, one run or a search for the highest rate, and the removal of its topics.

import { randomBytes } from 'node:crypto';
import { unlessAborted } from '@millrace/common/async';
import { slicesOf } from '@millrace/common/collections';
import { messageOf } from '@millrace/common/result';
import { configsOfKind } from '@millrace/protocol/topic-kinds';
import { type ClusterFacts, type Driver, type DriverEvents, type Target, type TopicSettings, writeRecord } from './driver.js';
import { describeDurability, durabilityConfigs } from './durability.js';
import type { Configs } from './expiry.js';
import { watchEvents } from './faults.js';
import { openDriver, range, readingsOf } from './generator.js';
import { Machines } from './machines.js';
import { type MetricsSource, NodeWatch } from './nodes.js';
import {
  type ClusterResult,
  combine,
  type Figures,
  hasFindings,
  isRateSustained,
  judgedP99Ms,
  type LoadResult,
  missedThresholds,
  msText,
  type Step,
  type Thresholds,
} from './result.js';
import { LoadRun, type RunProgress, type Threads } from './run.js';
import { highestSustained } from './sustained-rate.js';
import { counted, countText, hasGroups, replyTopicsOf, type Workload } from './workload.js';

export interface LoadTestOptions {
  readonly target: Target;
  /** Absent if the nodes' metrics cannot be reached, as with a cluster that is not Millrace. */
  readonly metrics?: MetricsSource | undefined;
  readonly workload: Workload;
  /** The lines of the workload's payload file. They are kept out of the workload, because the result includes that. */
  readonly payloads?: readonly string[] | undefined;
  /** The caller terminates these threads, and may use them for several tests. */
  readonly threads: Threads;
  /** The beginning of the name of every topic and group. */
  readonly prefix: string;
  readonly label?: string | undefined;
  readonly thresholds?: Thresholds;
  /** Searches for the highest rate that meets `thresholds.p99MsMax`, starting at the workload's rate. */
  readonly findsMax?: boolean;
  readonly machines?: { readonly count: number; readonly testName: string } | undefined;
  /** Aborting ends the test early. The reason's message becomes the result's `failure`. */
  readonly signal?: AbortSignal;
  /** Receives a line of text about what the test is doing. */
  readonly onStatus?: (text: string) => void;
  readonly onProgress?: (progress: RunProgress) => void;
}

type Measured = Figures & Pick<LoadResult, 'nodes'>;

const defaultReplicas = 3;
const probeTimeoutMs = 60_000;
/** The most topics or groups that are created or deleted at once. */
const changesMax = 8;
const search = { rateMax: 2 ** 30, narrowingSteps: 4 };

/** Runs the test. Throws if no load could be measured. Its topics and groups are deleted in any case. */
export async function runLoadTest(options: LoadTestOptions): Promise<LoadResult> {
  const test = new LoadTest(options);
  let failure: string | undefined;
  try {
    const result = await test.run();
    failure = result.failure;
    return result;
  } catch (error) {
    failure = messageOf(error);
    throw error;
  } finally {
    await test.close(failure);
  }
}

function abortingOnFailure(controller: AbortController): DriverEvents {
  return { onFailure: (message) => controller.abort(new Error(message)), onNote: () => undefined };
}

class LoadTest {
  readonly #options: LoadTestOptions;
  readonly #stop = new AbortController();
  readonly #signal: AbortSignal;
  readonly #admin: Driver;
  readonly #machines: Machines | undefined;
  readonly #nodeWatch: NodeWatch | undefined;
  /** The beginning of this machine's topic names. Its random part makes sure that they belong to nothing else. */
  readonly #name: string;
  /** What has to be deleted. A name is added before the request that creates it, which may succeed without a response. */
  readonly #created = { topics: new Set<string>(), groups: new Set<string>() };
  #runsCount = 0;
  /** The effective configs of the test's topics, as far as the probe could read them. */
  #configs: Configs = {};

  constructor(options: LoadTestOptions) {
    const { target, machines, metrics, prefix, signal } = options;
    const abort = (reason: Error) => this.#stop.abort(reason);
    this.#options = options;
    this.#signal = AbortSignal.any([this.#stop.signal, ...(signal ? [signal] : [])]);
    this.#name = `${prefix}${randomBytes(5).toString('hex')}`;
    this.#admin = openDriver(target, abortingOnFailure(this.#stop));
    this.#machines = machines && new Machines(this.#admin, `${prefix}${machines.testName}-machines`, machines.count, abort);
    this.#nodeWatch = metrics && new NodeWatch(metrics);
  }

  async run(): Promise<LoadResult> {
    const { target, workload, thresholds = {}, findsMax, machines, label, onStatus } = this.#options;
    const facts = await this.#step('reach or describe the cluster', this.#admin.describeCluster());
    if (this.#nodeWatch !== undefined) await this.#step("find the nodes' metrics", this.#nodeWatch.findNodes(facts.clusterId));
    const settings: TopicSettings = {
      partitions: workload.partitions,
      replicationFactor: workload.replicationFactor ?? Math.min(defaultReplicas, facts.nodesCount),
      configs: {
        ...configsOfKind(workload.delivery === 'table' ? 'state' : 'events'),
        ...durabilityConfigs(facts.clusterId, workload.durability),
        ...workload.topicConfigs,
      },
    };
    const replicasNote =
      workload.replicationFactor === undefined &&
      facts.nodesCount < defaultReplicas &&
      `The topics have ${counted(facts.nodesCount, 'replica')} instead of ${defaultReplicas}, because the cluster had ${counted(facts.nodesCount, 'live node')} at the start.`;
    if (replicasNote) onStatus?.(replicasNote);
    const cluster = await this.#probe(facts, settings);
    if (machines !== undefined) {
      onStatus?.(`waiting until ${machines.count} machines have joined the test "${machines.testName}"`);
      const shared = [target.protocol, workload, thresholds, findsMax, machines.count];
      await this.#machines?.join(shared, Math.min(defaultReplicas, facts.nodesCount), this.#signal);
    }
    const startedAt = new Date().toISOString();
    const measure = (rate: number) => this.#measure({ ...workload, rate }, settings, cluster.isSynced === true);
    const measured = findsMax ? await this.#findMax(measure, thresholds.p99MsMax ?? 0) : await measure(workload.rate);
    const missed = missedThresholds(measured, thresholds);
    if ('search' in measured && !isRateSustained(measured)) missed.push('no rate was sustained');
    const metricsNote =
      this.#nodeWatch === undefined && cluster.system === 'Millrace' && "Add --bootstrap to include the nodes' metrics.";
    return {
      format: 1,
      label:
        label ??
        `${cluster.system.replace(' or compatible', '')}, ${target.protocol === 'kafka' ? 'Kafka protocol' : 'WebSocket'}`,
      startedAt,
      cluster,
      ...measured,
      notes: [...measured.notes, ...[replicasNote, this.#nodeWatch?.problem, metricsNote].flatMap((note) => note || [])],
      missedThresholds: missed,
    };
  }

  /** Awaits one step of the preparation, and names it in the error. */
  async #step<T>(activity: string, promise: Promise<T>, signal = this.#signal): Promise<T> {
    try {
      return await unlessAborted(promise, signal);
    } catch (error) {
      throw this.#signal.aborted ? this.#signal.reason : new Error(`cannot ${activity}: ${messageOf(error)}`);
    }
  }

  /** Creates a topic, writes and reads one record and deletes the topic, so that a missing permission shows before any load. */
  async #probe({ clusterId, nodesCount }: ClusterFacts, settings: TopicSettings): Promise<ClusterResult> {
    const { target, workload } = this.#options;
    const topic = `${this.#name}-probe`;
    await this.#createTopics([topic], { ...settings, partitions: 1 });
    const failed = new AbortController();
    const timer = setTimeout(() => failed.abort(new Error(`no response within ${probeTimeoutMs / 1000} s`)), probeTimeoutMs);
    const signal = AbortSignal.any([this.#signal, failed.signal]);
    // A service needs the permissions of a consumer group.
    const kinds = { ...workload, delivery: workload.delivery === 'request' ? 'group' : workload.delivery } as const;
    const driver = openDriver(target, abortingOnFailure(failed), kinds);
    let configs: ReadonlyMap<string, string> | undefined;
    try {
      // A compacted topic rejects records without a key.
      const key = workload.keys > 0 ? Buffer.from('probe') : null;
      const write = async () => writeRecord(await driver.openWriter(topic, 1), new Uint8Array(workload.recordSize), key);
      await this.#step('write a record', write(), signal);
      const group = hasGroups(workload) ? topic : undefined;
      const { promise: received, resolve } = Promise.withResolvers<void>();
      const reading = driver.openReader({ topic, partitions: [0], group }, () => resolve());
      await this.#step('start a consumer', reading, signal);
      if (group !== undefined) this.#created.groups.add(group);
      await this.#step('read a record', received, signal);
      configs = await this.#admin.topicConfigs(topic).catch(() => undefined);
      this.#configs = { ...settings.configs, ...Object.fromEntries(configs ?? []) };
    } finally {
      clearTimeout(timer);
      await driver.close();
    }
    const [problem] = await this.#deleteCreated();
    if (problem !== undefined)
      throw new Error(`no load was started, because its topics and groups would stay behind. ${problem}`);
    const login =
      target.protocol === 'kafka' ? target.sasl?.mechanism : target.auth && ('token' in target.auth ? 'a token' : 'a password');
    const security = `${target.ssl ? 'TLS' : 'no TLS'}${login ? `, login with ${login}` : ''}`;
    return {
      ...describeDurability(clusterId, settings.replicationFactor, configs),
      protocol: target.protocol,
      nodesCount,
      security,
    };
  }

  async #createTopics(names: readonly string[], settings: TopicSettings): Promise<void> {
    for (const slice of slicesOf(names, changesMax)) {
      this.#signal.throwIfAborted();
      for (const name of slice) this.#created.topics.add(name);
      // An interruption waits for these requests, because a deletion must not overtake them.
      const outcomes = await Promise.allSettled(slice.map((name) => this.#admin.createTopic(name, settings)));
      const index = outcomes.findIndex(({ status }) => status === 'rejected');
      const outcome = outcomes[index];
      if (outcome?.status !== 'rejected') continue;
      const message = messageOf(outcome.reason);
      if (/authorization|not authorized|denied/i.test(`${outcome.reason.code} ${message}`))
        this.#created.topics.delete(slice[index] ?? '');
      throw new Error(`cannot create the topic ${slice[index]}: ${message}`);
    }
  }

  /** Deletes the groups and topics, and returns a sentence for each that could not be deleted. */
  async #deleteCreated(): Promise<string[]> {
    const problems: string[] = [];
    for (const kind of ['group', 'topic'] as const) {
      const names = this.#created[`${kind}s`];
      for (const slice of slicesOf([...names], changesMax)) {
        const remove = (name: string) => (kind === 'topic' ? this.#admin.deleteTopic(name) : this.#admin.deleteGroup(name));
        const [failure] = (await Promise.allSettled(slice.map(remove))).filter((outcome) => outcome.status === 'rejected');
        if (failure === undefined) continue;
        problems.push(`Delete the ${kind}s that begin with ${this.#name} by hand: ${messageOf(failure.reason)}`);
        break;
      }
      names.clear();
    }
    return problems;
  }

  /** Runs a workload once, on new topics. Its rate and sizes are divided among the machines. */
  async #measure(whole: Workload, settings: TopicSettings, isSynced: boolean): Promise<Measured> {
    const { target, machines, onStatus, onProgress } = this.#options;
    const count = machines?.count ?? 1;
    const workload = {
      ...whole,
      rate: whole.rate / count,
      rampFrom: whole.rampFrom && whole.rampFrom / count,
      sizeMax: Math.ceil(whole.sizeMax / count),
      backlogSize: Math.ceil(whole.backlogSize / count),
    };
    const topics = range(workload.topics).map((topic) => `${this.#name}-${this.#runsCount}-${topic}`);
    const run = new LoadRun(this.#options.threads, workload, this.#signal);
    const ended = new AbortController();
    if (this.#runsCount++ === 0) onStatus?.(`connecting the clients; the topics begin with ${this.#name}`);
    try {
      await this.#createTopics([...topics, ...replyTopicsOf(workload, topics)], settings);
      for (const { consumers } of readingsOf(workload, topics))
        if (consumers[0]?.group) this.#created.groups.add(consumers[0].group);
      await run.prepare(target, topics, this.#configs, this.#options.payloads);
      await this.#machines?.reachStep(undefined, this.#signal);
      const span: [number, number] = [0, 0];
      const watching = this.#nodeWatch?.watch(workload, isSynced, ended.signal, () => span);
      const refusingIds = () => [...(this.#admin.refusingIds ?? []), ...(this.#nodeWatch?.refusingIds ?? [])];
      const events = watchEvents(() => this.#admin.topology(topics), refusingIds, ended.signal);
      const own = await run.measure((progress) => {
        if (progress.phase === 'warming up') span[0] = progress.seconds;
        if (progress.phase === 'warming up' || progress.phase === 'measuring') span[1] = progress.seconds;
        if (progress.phase === 'reading back') ended.abort();
        onProgress?.(progress);
      });
      ended.abort();
      const alone = (error: unknown) => [{ ...own, failure: `${messageOf(error)}; these are the figures of this machine only` }];
      const all = (await this.#machines?.reachStep(own, this.#signal).catch(alone)) ?? [own];
      return { ...combine(workload, all, await events), nodes: (await watching) ?? [] };
    } finally {
      ended.abort();
      await run.close().catch(() => undefined);
      for (const problem of await this.#deleteCreated()) onStatus?.(problem);
    }
  }

  /**
   * Returns the run with the highest sustained rate. A run that fails or has findings ends the search, and is returned instead.
   */
  async #findMax(measure: (rate: number) => Promise<Measured>, p99MsMax: number): Promise<Measured & Pick<LoadResult, 'search'>> {
    const steps: Step[] = [];
    const runs: { best?: Measured; last?: Measured; bad?: Measured } = {};
    /** The run with the lowest rate above the best one. It shows what limited the search. */
    let limited: Measured | undefined;
    const isSustainedAt = async (rate: number) => {
      if (runs.bad !== undefined) return false;
      const targetRate = Math.max(1, Math.round(rate));
      // An error between two steps, such as an interruption, must not discard the earlier ones.
      const run = await measure(targetRate).catch((error: unknown) => {
        const earlier = runs.best ?? runs.last;
        if (earlier === undefined) throw error;
        return { ...earlier, failure: messageOf(error) };
      });
      const isSustained = isRateSustained(run) && missedThresholds(run, { p99MsMax }).length === 0;
      runs.last = run;
      if (run.failure !== undefined || hasFindings(run)) {
        runs.bad = run;
        return false;
      }
      const isAboveBest = targetRate > (runs.best?.workload.rate ?? 0);
      if (isSustained && isAboveBest) runs.best = run;
      if (!isSustained && isAboveBest && targetRate <= (limited?.workload.rate ?? Number.POSITIVE_INFINITY)) limited = run;
      if (isSustained && targetRate >= (limited?.workload.rate ?? 0)) limited = undefined;
      const p99Ms = judgedP99Ms(run) ?? 0;
      steps.push({ targetRate, rate: run.rate, p99Ms, isSustained });
      this.#options.onStatus?.(
        `${countText(targetRate)} records/s: ${isSustained ? 'sustained' : 'not sustained'}, with ${countText(run.rate)} records/s and a p99 of ${msText(p99Ms)}`,
      );
      return isSustained;
    };
    await highestSustained(this.#options.workload.rate, search.rateMax, isSustainedAt, search.narrowingSteps);
    const shown = (runs.bad ?? runs.best ?? runs.last) as Measured;
    const generatorBottleneck = limited?.generatorBottleneck ?? shown.generatorBottleneck;
    return { ...shown, generatorBottleneck, search: { p99MsMax, maxRate: runs.best?.workload.rate ?? 0, steps } };
  }

  async close(failure: string | undefined): Promise<void> {
    const problems = [...(await this.#deleteCreated()), await this.#machines?.leave(failure)];
    for (const problem of problems) if (problem !== undefined) this.#options.onStatus?.(problem);
    await this.#admin.close();
  }
}
