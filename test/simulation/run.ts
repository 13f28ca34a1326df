// One run of the simulator: starts the cluster and its clients, injects the plan's faults, and checks the healed cluster. It ends
// at the first violation.

import { setTimeout as sleep } from 'node:timers/promises';
import type { Admin } from '@millrace/client/admin';
import { adminClient } from '@millrace/client/admin';
import { until } from '../../bench/load/cluster/until.js';
import { Random } from '../fault/crash/kill/random.mjs';
import { ledger, table } from '../support/transactions/workload.mjs';
import { bucket } from './bucket.js';
import { Clients } from './clients.js';
import { inject, injectBriefly, type Scene } from './faults.js';
import { checkCore } from './liveness.js';
import { prepareLogins, sdkLogin } from './logins.js';
import { SimulatedNode, uncleanRecoveryMs } from './nodes.js';
import { type Episode, type Plan, remoteNodeId } from './plan.mjs';
import { compareReplicas } from './replicas.js';
import { Report, type Violation } from './report.js';
import { network } from './runtime/network.js';
import { ProcessExit, scheduler } from './runtime/scheduler.js';

export interface Outcome {
  readonly violations: readonly Violation[];
  /** Equal for two runs that have done the same at the same times. */
  readonly digest: number;
  readonly simulatedMs: number;
  readonly eventsCount: number;
  /** The number of episodes that have begun. */
  readonly episodesCount: number;
  readonly branches: Readonly<Record<string, number>>;
  readonly counts: Readonly<Record<'records' | 'commits' | 'transactions', number> & Record<string, number>>;
}

type FindObstacle = () => Promise<string | undefined> | string | undefined;

/** The bound of the liveness check, in simulated time, for each step of a recovery. */
const recoverySecondsMax = 60 + uncleanRecoveryMs / 1000;

/** A longer wait gets a line in the timeline. */
const patientSeconds = 10;

/** A run that has neither injected a fault nor passed a check for this long waits for a call that never returns. */
const silenceMsMax = 400_000;

/** Runs a plan. `print` receives the lines of the timeline. */
export async function simulate(plan: Plan, print?: (line: string) => void): Promise<Outcome> {
  scheduler.reset(plan.seed);
  // build.mjs collects these.
  for (const reset of Reflect.get(globalThis, 'moduleResets')) reset();
  scheduler.preemptionChance = plan.machines.preemptionChance;
  const report = new Report(print);
  scheduler.onUncaught = (error) => {
    if (error instanceof ProcessExit || !scheduler.running.isAlive) return;
    report.onViolation('uncaught-exception', `${scheduler.running.name}: ${(error as Error)?.stack ?? error}`);
  };
  const run = new Simulation(plan, report);
  let hasEnded = false;
  scheduler.main.after(0, async () => {
    await run.execute();
    hasEnded = true;
  });
  const isSilent = () => scheduler.nowMs > report.progressMs + silenceMsMax;
  await scheduler.runUntil(() => hasEnded || report.violations.length > 0 || isSilent());
  if (isSilent()) report.onViolation('stuck', `the run has made no progress for ${silenceMsMax / 1000} s`);
  for (const { disk } of [...run.nodes, run.remote]) disk.discard();
  const { history, transactions, workloads } = run.clients;
  const { digest, nowMs: simulatedMs, eventsCount } = scheduler;
  const counts = {
    records: history.acksCount,
    commits: history.commitsCount,
    transactions: transactions?.history.countOf('committed') ?? 0,
    ...Object.fromEntries(workloads.flatMap((workload) => Object.entries(workload.counts?.() ?? {}))),
  };
  const { violations, branches } = report;
  return { violations, branches, digest, simulatedMs, eventsCount, episodesCount: run.episodesCount, counts };
}

class Simulation implements Scene {
  readonly nodes: readonly SimulatedNode[];
  readonly remote: SimulatedNode;
  readonly clients: Clients;
  readonly admin: Admin;
  readonly pendingRequests: (() => Promise<unknown>)[] = [];
  episodesCount = 0;
  readonly plan: Plan;
  readonly report: Report;

  constructor(plan: Plan, report: Report) {
    this.plan = plan;
    this.report = report;
    this.nodes = plan.nodes.map((_, index) => new SimulatedNode(index + 1, plan, new Random(plan.seed * 8 + index), report));
    this.remote = new SimulatedNode(remoteNodeId, plan, new Random(plan.seed * 8 + 7), report);
    const hosts = [...this.nodes, this.remote].map(({ host }) => host);
    network.reset([...hosts, bucket.host], plan.network, plan.seed);
    bucket.start(plan.seed);
    this.clients = new Clients(plan, this.nodes, report);
    const gateways = this.nodes.map((node) => node.address('gateway'));
    this.admin = adminClient(gateways, { requestTimeoutMs: 4000, ...sdkLogin(plan) });
  }

  async execute(): Promise<void> {
    await prepareLogins(this.plan);
    for (const node of this.nodes) node.start();
    await this.waitFor(() => this.#findUnhealthy());
    await this.clients.start(this.remote);
    await this.awaitRecovery();
    for (const episode of this.plan.episodes) {
      if (episode.startsHealthy) await this.awaitRecovery();
      this.episodesCount += 1;
      this.report.note('FAULT', `episode ${this.episodesCount} starts`);
      await this.#runEpisode(episode);
      if (this.report.violations.length > 0) return;
    }
    await this.#checkHealedCluster();
  }

  readonly waitFor = async (findObstacle: FindObstacle, violation = 'stuck'): Promise<void> => {
    const early = await until(patientSeconds, findObstacle);
    if (early === undefined) return;
    this.report.note('CHECK', `after ${patientSeconds} s, ${early}`);
    const obstacle = await until(recoverySecondsMax - patientSeconds, findObstacle);
    if (obstacle === undefined) return;
    const health = (await this.#findUnhealthy(true).catch(String)) ?? 'the cluster is healthy';
    this.report.onViolation(violation, `after ${recoverySecondsMax} s, ${obstacle} (${health})`);
    // This promise never resolves: the violation ends the run.
    await new Promise(() => undefined);
  };

  /** Waits until all clients are served and all replicas are in sync. */
  readonly awaitRecovery = async (): Promise<void> => {
    await this.#awaitService('stuck', this.nodes);
    for (const send of this.pendingRequests.splice(0)) await this.waitFor(() => send().then(() => undefined));
    await this.waitFor(() => this.#findUnhealthy());
    this.report.note('CHECK', 'all clients are served, and all replicas are in sync');
  };

  async #runEpisode({ faults, lasting, linkFaults = [] }: Episode): Promise<void> {
    if (linkFaults.length > 0) return checkCore(linkFaults, faults, this);
    const lastingStarted = lasting && inject(lasting, this, { isLasting: true });
    await injectBriefly(faults, this);
    const heal = await lastingStarted;
    if (heal === undefined) return;
    // Full disks stop the producers, and nothing else.
    if (lasting?.kind === 'full-all') await this.#awaitDrainage();
    else await this.#awaitService('unavailable', []);
    this.report.note('CHECK', `the clients are served in spite of ${lasting?.kind}`);
    await heal();
  }

  async #awaitDrainage(): Promise<void> {
    // The nodes need a moment to notice that their disks are full.
    await sleep(3000);
    const [findNewGroup, ends] = [this.clients.startNewGroup(), this.clients.history.ends()];
    await this.waitFor(() => this.clients.findLaggingConsumer(ends) ?? findNewGroup(), 'unavailable');
  }

  /** Waits until every kind of client is served. A client with one address counts only if that is one of `healthyNodes`. */
  async #awaitService(violation: string, healthyNodes: readonly SimulatedNode[]): Promise<void> {
    for (const { findWaiting } of this.clients.progressChecks(healthyNodes)) await this.waitFor(findWaiting, violation);
  }

  /** Returns why the cluster is unhealthy, if it is. With `isThorough`, the cluster is described even if a node is not ready. */
  async #findUnhealthy(isThorough = false): Promise<string | undefined> {
    const starting = this.nodes.find(({ isReady }) => !isReady);
    if (starting !== undefined && !isThorough) return `node ${starting.id} is not ready`;
    const { nodes, quorum, unhealthy, driveProblems = [] } = await this.admin.describeCluster();
    const { reassignments } = await this.admin.listReassignments();
    const problem =
      unhealthy[0] ??
      nodes.find(({ state }) => state !== 'active') ??
      driveProblems[0] ??
      reassignments[0] ??
      (quorum?.members.length !== this.nodes.length || quorum.members.some(({ lag }) => lag > 0)
        ? (quorum ?? 'no quorum')
        : undefined) ??
      (quorum?.voters?.current.toSorted().join() === quorum?.voters?.target.toSorted().join() ? undefined : quorum?.voters);
    if (problem === undefined) return undefined;
    // Poll less often than other waits, because `describeCluster` is expensive.
    await sleep(400);
    return `the cluster reports ${JSON.stringify(problem)}`;
  }

  async #checkHealedCluster(): Promise<void> {
    const { clients, nodes } = this;
    await this.awaitRecovery();
    await this.waitFor(() => clients.stopProducing());
    for (const workload of clients.workloads)
      if (workload.hasTransactions) await this.waitFor(() => workload.findUnfinished?.(), 'undelivered');
    const client = await clients.connect();
    await clients.transactions?.finish(
      client,
      nodes.map((node) => node.address('kafka')),
    );
    await this.waitFor(() => clients.findLaggingConsumer(clients.history.ends()));
    await clients.checkLogs();
    for (const workload of clients.workloads) await this.waitFor(() => workload.findUnfinished?.(), 'undelivered');
    await this.waitFor(() => this.#findUnhealthy());
    const names = [...this.plan.topics.map(({ topic }) => topic), '__consumer_offsets'];
    names.push(...clients.workloads.flatMap(({ topics }) => topics));
    if (clients.transactions !== undefined) names.push(ledger.topic, table.topic, '__transaction_state');
    const topics = await Promise.all(names.map((name) => client.admin.describeTopic(name)));
    for (const node of nodes) node.terminate();
    await this.waitFor(() => (nodes.some(({ process }) => process !== undefined) ? 'a node has not stopped' : undefined));
    for (const topic of topics) compareReplicas(topic, nodes, this.report, (name) => clients.deletedBelow(name));
  }
}
