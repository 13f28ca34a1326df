// One run of the campaign: starts the cluster and the clients, injects faults until the time is up or something is violated,
// and then checks the healed cluster.
import { spawn } from 'node:child_process';
import { writeFileSync } from 'node:fs';
import { availableParallelism } from 'node:os';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { read } from '@millrace/client/low-level';
import { acceptanceOptionsOf, createBackupKey, runAcceptance } from './acceptance.mjs';
import { admin, adminAt, monotonicMs, until } from './built.mjs';
import { Churn } from './churn.mjs';
import { Clients } from './clients.mjs';
import { findCompactedDifference } from './compacted.mjs';
import { DriveDraining, findUnhealthyDrive } from './drives.mjs';
import { runFaults } from './faults.mjs';
import { addressOf, Network } from './network.mjs';
import { Nodes } from './nodes.mjs';
import { findDifference, findDoubledPartitions, readBatches } from './replicas.mjs';
import { Report, secondsOf } from './report.mjs';
import { Resizing } from './resizing.mjs';
import { hasFaultsOf, isHostFault, planEpisodes } from './schedule.mjs';
import { Transactions } from './transactions.mjs';
import { VolatileTopic } from './volatile.mjs';

/** @typedef {() => Promise<string | undefined> | string | undefined} FindObstacle */

/** How long the cluster and its clients may take for each step of their recovery, or to work around a faulty node. */
const recoverySecondsMax = 60;
/** On a busy machine, a JVM or seven nodes can need more than a minute to start and log in. */
const startSecondsMax = 240;
const progressIntervalMs = 10_000;
const replicationFactor = 3;
/** One transactional client is killed in every so many episodes. */
const episodesPerClientCrash = 3;
const compactedPartitions = /^(__|table-)/;
/** The topics of the load. Their retention is the default, a week, so only a wrong clock makes a record expire. */
const topicsFor = (/** @type {number} */ nodesCount) => [
  { topic: 'fsync', partitions: 2 * nodesCount, configs: {} },
  { topic: 'buffered', partitions: nodesCount, configs: { durability: 'buffered' } },
  { topic: 'min-isr-one', partitions: nodesCount, configs: { 'min.insync.replicas': '1' } },
];

export class FaultCampaign {
  #options;
  #directory;
  #programs;
  #report;
  #network = new Network();
  #nodes;
  #resizing;
  #draining;
  #topics;
  #partitions;
  #clients;
  #transactions;
  #churn = new Churn();
  #volatile = new VolatileTopic();
  #episodesCount = 0;

  /**
   * @param {import('./options.mjs').Options} options
   * @param {string} directory
   * @param {object} programs
   * @param {import('../../../bench/load/cluster/workload.js').WorkloadPrograms} programs.workloads
   * @param {import('./transactions.mjs').Transactors} programs.transactors
   */
  constructor(options, directory, programs) {
    this.#options = options;
    this.#directory = directory;
    this.#programs = programs;
    this.#report = new Report(directory);
    if (options.isAcceptance) createBackupKey(directory);
    const optionsOf = (/** @type {number} */ nodeId) => (options.isAcceptance ? acceptanceOptionsOf(directory, nodeId) : []);
    this.#nodes = new Nodes(directory, this.#network, options, this.#report.onViolation, optionsOf);
    this.#draining = new DriveDraining(this.#nodes);
    this.#resizing = new Resizing(this.#nodes);
    this.#topics = topicsFor(options.nodesCount);
    this.#partitions = this.#topics.flatMap(({ topic, partitions: length }) =>
      Array.from({ length }, (_, partition) => ({ topic, partition })),
    );
    this.#clients = new Clients(directory, options, this.#partitions, this.#report.onViolation);
    this.#transactions = options.transactors.length === 0 ? undefined : new Transactions(directory, options, this.#report);
  }

  async execute() {
    try {
      await this.#start();
      if (this.#options.plantsFaults) await this.#checkPlantedFaults();
      else if (this.#report.isClean) {
        if (this.#options.isAcceptance) await runAcceptance(this.#directory, await this.#createScene(), this.#clients.history);
        else await (this.#options.faults.length === 0 ? this.#saturate() : this.#injectFaults());
        await this.#checkHealedCluster();
      }
    } catch (error) {
      this.#report.onViolation('aborted', error instanceof Error ? `${error.stack}` : String(error));
    }
    await Promise.all([this.#clients.end(), this.#transactions?.load.end(), this.#nodes.destroy()]);
    if (this.#options.keeps || !this.#report.isClean) this.#nodes.saveData();
    this.#report.noteGaps(this.#clients.gaps.takeLongest());
    this.#transactions?.printSummary();
    this.#report.printSummary(this.#clients.history);
    return { episodesCount: this.#episodesCount, isClean: this.#report.isClean };
  }

  async #start() {
    const { ids, access } = this.#nodes;
    await this.#network.create(ids);
    for (const nodeId of ids) this.#nodes.start(nodeId);
    await until(startSecondsMax, () =>
      this.#report.isClean && !ids.every((nodeId) => this.#nodes.isReady(nodeId)) ? 'starting' : undefined,
    );
    if (!(await this.#await(() => this.#findUnhealthy()))) return;
    const client = await this.#connect();
    await access.createLoadUser(client);
    for (const { topic, partitions, configs: own } of this.#topics) {
      const configs = /** @type {Record<string, string>} */ ({ ...own, 'segment.bytes': String(1 << 20) });
      await client.admin.createTopic(topic, { partitions, replicationFactor, configs });
    }
    await this.#transactions?.start(client, this.#programs.transactors, access);
    await client.close();
    this.#clients.start(this.#programs.workloads, access);
    await until(startSecondsMax, () => {
      if (!this.#report.isClean) return undefined;
      return this.#clients.findWaitingProducer(0) ?? this.#transactions?.load.findStuck(0);
    });
    if (await this.#awaitRecovery()) this.#report.print(`${ids.length} nodes serve ${this.#options.libraries.join(', ')}`);
    // The clients' own startup is not a gap.
    this.#clients.gaps.takeLongest();
  }

  async #injectFaults() {
    const { seed, seconds, faults: kinds } = this.#options;
    await this.#churn.start(await this.#connect(), replicationFactor);
    if (hasFaultsOf('disk', kinds)) await this.#volatile.start(await this.#connect(), replicationFactor);
    const episodes = planEpisodes(seed, seconds, kinds);
    writeFileSync(join(this.#directory, 'schedule.json'), JSON.stringify(episodes, undefined, 1));
    const scene = await this.#createScene();
    const endMs = monotonicMs() + seconds * 1000;
    for (const { faults, awaitsRecovery, restMs } of episodes) {
      if (monotonicMs() >= endMs || !this.#report.isClean) return;
      this.#episodesCount += 1;
      for (const { kind } of faults) this.#report.countFault(kind);
      if (this.#options.resizes) this.#report.print(await this.#resizing.change(faults[0]?.choice ?? 0));
      if (this.#nodes.hasSeveralDrives) await this.#draining.prepareFor(faults, scene);
      await Promise.all([runFaults(faults, scene), this.#crashClientIfDue()]);
      const healedMs = monotonicMs();
      const hostFault = faults.map(({ kind }) => kind).find(isHostFault);
      if (awaitsRecovery && (await this.#awaitRecovery()))
        this.#printProgress(`recovered in ${secondsOf(monotonicMs() - healedMs)}`, hostFault);
      if (hostFault !== undefined) await this.#checkLogStarts();
      await sleep(restMs);
    }
  }

  /** @returns {Promise<import('./faults.mjs').Scene>} */
  async #createScene() {
    const { topicId } = await this.#withClient((client) => client.admin.describeTopic('buffered'));
    /** @param {string} what @param {() => Promise<boolean>} wait */
    const timed = (what, wait) => async () => {
      const startMs = monotonicMs();
      if (await wait()) this.#report.print(`  ${what} during the fault, after ${secondsOf(monotonicMs() - startMs)} more`);
    };
    return {
      nodes: this.#nodes,
      network: this.#network,
      volatile: this.#volatile,
      bufferedTopicId: topicId,
      print: (text) => this.#report.print(text),
      onViolation: this.#report.onViolation,
      waitFor: (findObstacle) => this.#await(findObstacle),
      service: timed('all clients are served', () => this.#awaitService('unavailable')),
      drainage: timed('consumers read and commit', () => this.#awaitDrainage()),
      recovery: () => this.#awaitRecovery(),
      scrub: () => this.#scrub(),
    };
  }

  /** The consumers of the load have little left to do when producers are rejected, so a new group reads and commits too. */
  async #awaitDrainage() {
    const ends = this.#clients.history.ends();
    await this.#await(() => this.#clients.findLaggingConsumer(ends), 'unavailable');
    const group = `drain-${this.#episodesCount}`;
    /** @type {string | undefined} */
    let obstacle = `the new group ${group} has not read and committed`;
    const draining = this.#withClient(async (client) => {
      const member = client.consumer({ group, topics: ['fsync'], from: 'beginning', autoCommit: false });
      for await (const { topic, partition, offset } of member) {
        await member.commit([{ topic, partition, offset: offset + 1 }]);
        return undefined;
      }
      return `the consumer of ${group} ended`;
    });
    void draining.catch(String).then((failure) => (obstacle = failure));
    return this.#await(() => obstacle, 'unavailable');
  }

  async #scrub() {
    const gateway = this.#nodes.access.gatewayOf(1);
    if (!(await this.#awaitRecovery())) return;
    await this.#await(() =>
      adminAt(gateway)
        .startScrub()
        .then(() => undefined),
    );
    await this.#await(async () => {
      const { nodes } = await adminAt(gateway).describeScrub();
      const busy = nodes.find(({ status }) => status?.damagedCount !== 0 || status.progress?.isRequested === true);
      return busy && `the scrub reports ${JSON.stringify(busy)}`;
    });
  }

  /** The consumers of the load are at the end of the logs, where they do not notice that the start was deleted. */
  async #checkLogStarts() {
    await this.#await(() =>
      this.#withClient(async (client) => {
        for (const { topic } of this.#topics) {
          for (const { partition, offset, error } of await client.admin.listOffsets(topic, 'beginning')) {
            if (error !== undefined) throw error;
            if (offset !== 0) this.#report.onViolation('expired-early', `${topic}-${partition} starts at ${offset}`);
          }
        }
        return undefined;
      }),
    );
  }

  async #crashClientIfDue() {
    if (this.#transactions === undefined || this.#episodesCount % episodesPerClientCrash !== 0) return;
    this.#report.countFault('kill-client');
    await this.#transactions.load.crashClient(this.#episodesCount / episodesPerClientCrash);
  }

  /** The first violation does not end this run, so that every check gets its turn. */
  async #checkPlantedFaults() {
    await sleep(this.#options.seconds * 1000);
    await this.#checkHealedCluster();
  }

  /** Every node leads partitions, so fencing one would raise their leader epochs. */
  async #saturate() {
    const seconds = this.#options.seconds;
    const spin = ['-e', `for (const end = Date.now() + ${seconds * 1000}; Date.now() < end; );`];
    const before = await this.#describeLeadership();
    const spinners = Array.from({ length: availableParallelism() }, () => spawn(process.execPath, spin, { stdio: 'ignore' }));
    for (const endMs = monotonicMs() + seconds * 1000; monotonicMs() < endMs && this.#report.isClean;) {
      await sleep(Math.min(progressIntervalMs, endMs - monotonicMs()));
      const changes = (await this.#describeLeadership()).filter((line) => !before.includes(line));
      for (const change of changes) this.#report.onViolation('election', `without any fault, ${change}`);
      if (changes.length === 0) this.#printProgress('no election');
    }
    for (const spinner of spinners) spinner.kill('SIGKILL');
  }

  async #describeLeadership() {
    const address = addressOf(1, 'kafka');
    /** @type {string[]} */
    let lines = [];
    const obstacle = await until(recoverySecondsMax, async () => {
      const [{ controller, epoch }, partitions] = [await admin.quorumStateAt(address), await admin.partitionStatesAt(address)];
      const leaders = partitions.map(({ name, leader, leaderEpoch }) => `node ${leader} leads ${name} in epoch ${leaderEpoch}`);
      lines = [`node ${controller} is the controller in epoch ${epoch}`, ...leaders];
      return undefined;
    });
    if (obstacle !== undefined) throw new Error(obstacle);
    return lines;
  }

  /** After a violation this waits for nothing but the nodes, and still reads the logs to show how much was lost. */
  async #checkHealedCluster() {
    const [clients, report] = [this.#clients, this.#report];
    if (this.#resizing.drained.length > 0) report.print(await this.#resizing.change(0));
    const isRecovered = await this.#awaitRecovery();
    await this.#await(() => this.#draining.findUnfinished());
    const stopped = Promise.all([this.#churn.stop(), this.#volatile.stop()]);
    if (isRecovered) await stopped;
    clients.stopProducing();
    await this.#finishTransactions();
    await this.#await(() => clients.findUnflushedProducer());
    await this.#await(() => clients.findLaggingConsumer(clients.history.ends()));
    await clients.end();
    report.print('reading all partitions');
    const logs = await this.#readLogs();
    await this.#await(() => this.#findUnhealthy());
    const partitions = await admin.partitionStatesAt(addressOf(1, 'kafka'));
    await this.#nodes.endAll('SIGTERM');
    await this.#checkStored(partitions, logs);
  }

  async #finishTransactions() {
    const client = await this.#connect();
    await this.#transactions?.load.finish(client, this.#nodes.access.addressesFor('java'));
    await client.close();
  }

  /** Reads every partition with a new client. */
  async #readLogs() {
    const client = await this.#connect();
    /** @type {Map<string, string[]>} */
    const logs = new Map();
    for (const { topic, partition } of this.#partitions) {
      const name = `${topic}-${partition}`;
      /** @type {string[]} */
      const log = [];
      for await (const { offset, value } of read(client, { topic, partition, from: 'beginning' })) {
        if (offset !== log.length) throw new Error(`the final read of ${name} returned offset ${offset} after ${log.length - 1}`);
        log.push(Buffer.from(value?.subarray(0, value.indexOf(0x20)) ?? []).toString());
      }
      logs.set(name, log);
    }
    await this.#volatile.check(client, this.#report);
    await client.close();
    return logs;
  }

  /**
   * Checks the history against the final read, and the replicas on the stopped nodes against each other.
   * @param {Awaited<ReturnType<typeof admin.partitionStatesAt>>} partitions @param {ReadonlyMap<string, readonly string[]>} logs
   */
  async #checkStored(partitions, logs) {
    const report = this.#report;
    const isInSync = report.isClean;
    const stored = await Promise.all(this.#nodes.ids.map((nodeId) => readBatches(this.#nodes.directoriesOf(nodeId))));
    const replicasOf = (/** @type {string} */ name) =>
      (partitions.find((one) => one.name === name)?.replicas ?? []).map((nodeId) => {
        return { nodeId, batches: stored[nodeId - 1]?.get(name) ?? [] };
      });
    for (const [name, log] of logs) this.#clients.history.checkAgainst(name, log);
    if (isInSync || this.#options.plantsFaults) this.#transactions?.checkReplicas(replicasOf);
    if (!isInSync) return;
    for (const nodeId of this.#nodes.ids)
      for (const name of findDoubledPartitions(this.#nodes.directoriesOf(nodeId)))
        report.onViolation('replica-doubled', `${name} is on several drives of node ${nodeId}`);
    for (const undone of this.#churn.findUndone(stored)) report.onViolation('topic-change-undone', undone);
    for (const { name } of partitions) {
      const replicas = replicasOf(name);
      const compare = compactedPartitions.test(name) ? findCompactedDifference : findDifference;
      const difference = replicas.length === replicationFactor ? compare(replicas, logs.get(name)?.length) : 'too few replicas';
      if (difference !== undefined) report.onViolation('replicas-differ', `${name}: ${difference}`);
    }
    report.print(`compared the replicas of ${partitions.length} partitions`);
  }

  /** The progress watchdog: the clients are served, and all replicas are in sync. */
  async #awaitRecovery() {
    await this.#awaitService('stuck');
    return this.#await(() => this.#findUnhealthy());
  }

  /** Waits until every producer is served everywhere, and consumers get that far. @param {string} violation */
  async #awaitService(violation) {
    const [sinceMs, sinceAtMs] = [monotonicMs(), performance.now()];
    await this.#await(() => this.#clients.findWaitingProducer(sinceMs) ?? this.#volatile.findStuck(sinceAtMs), violation);
    await this.#await(() => this.#transactions?.load.findStuck(sinceAtMs), violation);
    const ends = this.#clients.history.ends();
    return this.#await(() => this.#clients.findLaggingConsumer(ends), violation);
  }

  async #findUnhealthy() {
    const { ids } = this.#nodes;
    const starting = ids.find((nodeId) => !this.#nodes.isReady(nodeId));
    if (starting !== undefined) return `node ${starting} is not ready`;
    for (const nodeId of ids) {
      const lacking = (await admin.partitionStatesAt(addressOf(nodeId, 'kafka'))).find((one) => !admin.isFullyReplicated(one));
      if (lacking !== undefined) return `node ${nodeId} reports ${JSON.stringify(lacking)}`;
    }
    const drive = await findUnhealthyDrive(this.#nodes);
    // The acceptance run chooses and checks its own voters.
    if (drive !== undefined || this.#options.isAcceptance) return drive;
    const { voters } = await admin.quorumStateAt(addressOf(1, 'kafka'));
    const wanted = ids.filter((nodeId) => !this.#resizing.drained.includes(nodeId));
    return voters.toSorted().join() === wanted.join() ? undefined : `the voters are ${voters}`;
  }

  /**
   * Waits until an obstacle is gone, and reports it if it stays. Returns whether the run is still free of violations.
   * @param {FindObstacle} findObstacle @param {string} [violation]
   */
  async #await(findObstacle, violation = 'stuck') {
    const obstacle = await until(recoverySecondsMax, () => (this.#report.isClean ? findObstacle() : undefined));
    if (obstacle !== undefined) {
      const unhealthy = (await this.#findUnhealthy().catch(String)) ?? 'all replicas are in sync';
      this.#report.onViolation(violation, `after ${recoverySecondsMax} s, ${obstacle} (${unhealthy})`);
    }
    return this.#report.isClean;
  }

  /** @param {string} text @param {string} [hostFault] */
  #printProgress(text, hostFault) {
    const gaps = this.#report.noteGaps(this.#clients.gaps.takeLongest(), hostFault);
    this.#report.print(`  ${text}; ${this.#clients.history.acksCount} records; longest gaps: ${gaps}`);
  }

  #connect() {
    return this.#nodes.access.connect();
  }

  /** @template T @param {(client: import('./churn.mjs').Client) => Promise<T>} use */
  async #withClient(use) {
    const client = await this.#connect();
    return use(client).finally(() => client.destroy());
  }
}
