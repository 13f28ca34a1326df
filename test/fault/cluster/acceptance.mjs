// The steps of `--acceptance`: an operator takes seven secured nodes in three racks, with two drives each, through failures and
// maintenance, using the CLI and watching Prometheus. The load and its checks are those of every campaign (run.mjs).
import { execFile } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { isDeepStrictEqual, promisify } from 'node:util';
import { read } from '@millrace/client/low-level';
import { startNode } from '../../support/node-process.mjs';
import { shippedRules, startPrometheus } from '../../support/prometheus.mjs';
import { ledger } from '../../support/transactions/workload.mjs';
import { loginIn } from './access.mjs';
import { admin, millrace, sdk, startSeaweedFs } from './built.mjs';
import { watchOtherDrives } from './drives.mjs';
import { addressOf, clientHost, ipOf } from './network.mjs';

/** @typedef {import('./faults.mjs').Scene} Scene */
/** @typedef {import('./churn.mjs').Client} Client */

const rackOf = (/** @type {number} */ nodeId) => 'abc'.charAt((nodeId - 1) % 3);
const commandMsMax = 180_000;
/** A group that has stopped near the start of a topic. It has a limit, and so raises the alert. */
const stopped = { group: 'stopped', topic: 'backlog', recordsCount: 100_100, offset: 10 };
/** The alerts that the steps cause. Only their `for` is shortened. */
const expectedAlerts = ['ConsumerLag', 'DriveOffline', 'UnderReplicated', 'Down', 'NodeFenced'].map((name) => `Millrace${name}`);
/** A failed drive also causes these, if a shard happens to write to it or read from it. No further alert may ever fire. */
const possibleAlerts = /^Millrace(DiskFailed|DamageFound)\b/;
const lagAlert = `MillraceConsumerLag ${stopped.group}`;

/** The options of `millrace start` that a node needs for these steps. @param {string} directory @param {number} nodeId */
export function acceptanceOptionsOf(directory, nodeId) {
  return [`--rack=${rackOf(nodeId)}`, `--backup-encryption-key-file=${keyFileIn(directory)}`];
}

/** Writes the backup key. Call it before the nodes start. @param {string} directory */
export function createBackupKey(directory) {
  writeFileSync(keyFileIn(directory), `${randomBytes(32).toString('base64')}\n`, { mode: 0o600 });
}

const keyFileIn = (/** @type {string} */ directory) => join(directory, 'backup.key');

/**
 * Runs the steps until one finds a violation.
 * @param {string} directory @param {Scene} scene @param {import('./history.mjs').History} history
 */
export async function runAcceptance(directory, scene, history) {
  const operator = new Operator(directory, scene);
  const steps = {
    'start monitoring, and stop a consumer group': () => operator.startMonitoring(),
    'a drive fails, and is replaced': () => operator.loseDrive(),
    'a rack loses power': () => operator.loseRack(),
    'the voters move': () => operator.moveVoters(),
    'a rolling restart': () => operator.restartEachNode(),
    'a backup, and a restore into another cluster': () => operator.backUpAndRestore(history),
    'the group catches up': () => operator.stopMonitoring(),
  };
  for (const [name, step] of Object.entries(steps)) {
    scene.print(name);
    await step();
    if (!(await scene.recovery())) return;
  }
}

class Operator {
  #directory;
  #scene;
  /** @type {Awaited<ReturnType<typeof startPrometheus>> | undefined} */
  #prometheus;

  /** @param {string} directory @param {Scene} scene */
  constructor(directory, scene) {
    this.#directory = directory;
    this.#scene = scene;
  }

  /** Follows docs/operating/monitoring.md. */
  async startMonitoring() {
    const { access } = this.#scene.nodes;
    const [username, password] = ['prometheus', randomBytes(16).toString('hex')];
    const passwordFile = join(this.#directory, 'prometheus.password');
    writeFileSync(passwordFile, password, { mode: 0o600 });
    await this.#run(`user create ${username} --new-password-file ${passwordFile}`);
    await this.#run(`acl create --principal ${username} --operation describe --cluster`);
    const scrape = {
      ...{ scheme: 'https', scrape_interval: '3s', tls_config: { ca_file: access.environment.MILLRACE_SSL_CA } },
      basic_auth: { username, password_file: passwordFile },
    };
    const rules = shippedRules()
      .split(/(?=- alert: )/)
      .map((rule) =>
        expectedAlerts.some((name) => rule.startsWith(`- alert: ${name}\n`)) ? rule.replace(/ for: \w+/, ' for: 6s') : rule,
      )
      .join('');
    this.#prometheus = await startPrometheus(join(this.#directory, 'prometheus'), access.addressesFor('sdk'), { rules, scrape });
    await this.#run(`topic create ${stopped.topic} --partitions 1`);
    await this.#run(`produce ${stopped.topic}`, { input: 'x\n'.repeat(stopped.recordsCount) });
    await this.#run(`group reset ${stopped.group} --topic ${stopped.topic} --to ${stopped.offset} --execute`);
    await this.#run(`group alter ${stopped.group} --config lag.max.ms=1000`);
    await this.#awaitAlerts();
  }

  /** Follows docs/operating/drives.md, for an XFS drive of the controller. */
  async loseDrive() {
    const { nodes, waitFor } = this.#scene;
    const { controller: victim } = await admin.quorumStateAt(addressOf(1, 'kafka'));
    const { disk, data } = nodes.driveOf(victim, 1);
    const checkOtherDrives = await watchOtherDrives(this.#scene, victim, data);
    const drives = async () => {
      /** @type {{ drives: { state: string, replicasCount: number }[] }} */
      const listed = JSON.parse(await this.#run(`drive list --node ${victim} --json`));
      return listed.drives;
    };
    const replicasCount = (await drives()).reduce((sum, drive) => sum + drive.replicasCount, 0);
    disk.fail();
    await this.#awaitAlerts(`MillraceDriveOffline ${victim}`, 'MillraceUnderReplicated');
    await checkOtherDrives();
    this.#expect(
      'the states of the drives',
      (await drives()).map(({ state }) => state),
      ['online', 'failed'],
    );
    await this.#run(`cluster ok-to-stop ${victim} --wait`);
    await nodes.end(victim, 'SIGTERM', { hasFailedDrive: true });
    await disk.replaceWithEmpty();
    nodes.start(victim);
    await this.#run('cluster status --wait');
    await waitFor(async () => {
      const [kept, added, ...removed] = await drives();
      const isRefilled = removed.length === 0 && (added?.replicasCount ?? 0) > 0;
      return isRefilled && (kept?.replicasCount ?? 0) + (added?.replicasCount ?? 0) >= replicasCount
        ? undefined
        : `the drives of node ${victim} hold ${JSON.stringify([kept, added, ...removed])}`;
    });
    await this.#awaitAlerts();
  }

  /** The largest rack, which has the node that the others joined through. */
  async loseRack() {
    const { nodes, service } = this.#scene;
    const rack = nodes.ids.filter((nodeId) => rackOf(nodeId) === rackOf(1));
    await this.#run(`cluster ok-to-stop --rack ${rackOf(1)} --wait`);
    await Promise.all(rack.map((nodeId) => nodes.end(nodeId, 'SIGKILL')));
    await Promise.all(rack.flatMap((nodeId) => nodes.disksOf(nodeId).map((disk) => disk.cutPower())));
    await service();
    const down = rack.map((nodeId) => `MillraceDown ${addressOf(nodeId, 'gateway')}`);
    await this.#awaitAlerts(...down, 'MillraceNodeFenced', 'MillraceUnderReplicated');
    const refusal = await this.#run('cluster ok-to-stop 2').catch(String);
    this.#expect('whether ok-to-stop refuses a node of another rack', refusal.includes('not ok to stop node 2'), true);
    for (const nodeId of rack) nodes.start(nodeId);
    await this.#run('cluster status --wait');
    await this.#awaitAlerts();
  }

  /** First to five voters that the controller chooses, and then away from the controller. */
  async moveVoters() {
    const { ids } = this.#scene.nodes;
    const quorum = () => admin.quorumStateAt(addressOf(1, 'kafka'));
    /** @type {number[]} */
    const voters = JSON.parse(await this.#run('cluster voters --count 5 --json')).current;
    const perRack = [1, 2, 3].map((first) => voters.filter((voter) => rackOf(voter) === rackOf(first)).length);
    this.#expect('the numbers of voters per rack', perRack.sort(), [1, 2, 2]);
    const { controller } = await quorum();
    const chosen = ids.filter((nodeId) => nodeId !== controller && nodeId !== (controller === 1 ? 2 : 1));
    this.#expect('the voters', JSON.parse(await this.#run(`cluster voters --set ${chosen} --json`)).current, chosen);
    await this.#scene.waitFor(async () =>
      chosen.includes((await quorum()).controller) ? undefined : 'no voter is the controller',
    );
  }

  /** Follows docs/operating/upgrading.md. Nothing but `ok-to-stop` waits for the previous node. */
  async restartEachNode() {
    const { nodes } = this.#scene;
    for (const nodeId of nodes.ids) {
      await this.#run(`cluster ok-to-stop ${nodeId} --wait`);
      await nodes.end(nodeId, 'SIGTERM');
      nodes.start(nodeId);
    }
    await this.#run('cluster status --wait');
    await this.#run('cluster elect-leaders');
    await this.#awaitAlerts();
  }

  /**
   * Follows docs/operating/backup.md. The other cluster is one secured node with two drives.
   * @param {import('./history.mjs').History} history
   */
  async backUpAndRestore(history) {
    const s3 = await startSeaweedFs(join(this.#directory, 's3'), ipOf(clientHost));
    const [url, env] = [`s3://${s3.bucket}/acceptance`, { ...s3.env, AWS_ENDPOINT_URL: s3.endpoint }];
    const source = await this.#scene.nodes.access.connect();
    const [ends, committedBefore] = [history.ends(), await readLedger(source)];
    await this.#run(`backup create --to ${url}`, { env });
    const withoutKey = await this.#run(`backup verify --from ${url}`, { env }).catch(String);
    this.#expect('whether the backup needs its key', withoutKey.includes('no key is configured'), true);

    const home = join(this.#directory, 'restored');
    await this.#run(`init --secure --dir ${home}`);
    const options = ['--config', join(home, 'millrace.config.json'), '--shards', '2', '--memory', '256MiB', '--journal', '32MiB'];
    const node = await startNode(
      `${home}/a,${home}/b`,
      [...options, '--backup-encryption-key-file', keyFileIn(this.#directory)],
      { logFile: `${home}.log` },
    );
    const { ssl, auth } = loginIn(home);
    const there = { MILLRACE_BOOTSTRAP: node.url, MILLRACE_SSL_CA: join(home, 'ca.pem'), MILLRACE_PASSWORD: auth.password };
    await this.#run(`backup restore --from ${url}`, { env: { ...env, ...there } });
    // The load's user can read only if its password and its ACLs were restored.
    const restored = await sdk.connect(node.url, { ...this.#scene.nodes.access.loginFor('sdk'), ssl });
    await this.#compareRecords(source, restored, new Map(ends).set(`${stopped.topic}-0`, stopped.recordsCount));
    await this.#scene.service();
    this.#compareTransactions(committedBefore, await readLedger(restored), await readLedger(source));
    const offsets = async (/** @type {object} */ at) => await this.#run(`group describe ${stopped.group} --tsv`, { env: at });
    this.#expect("the restored group's offset and lag", await offsets(there), await offsets({}));
    await Promise.all([source.close(), restored.close(), s3.stop()]);
    this.#expect('the exit code of the restored node', await node.kill('SIGTERM'), 0);
  }

  async stopMonitoring() {
    const { nodes, waitFor, print } = this.#scene;
    await this.#run(`group reset ${stopped.group} --to latest --execute`);
    // The alert for damage lasts an hour.
    await waitFor(async () =>
      (await this.#firing()).find((alert) => !alert.startsWith('MillraceDamageFound'))?.concat(' is still firing'),
    );
    this.#expect('the number of nodes that Prometheus scrapes', await this.#prometheus?.value('sum(up)'), nodes.ids.length);
    const broken = (await this.#prometheus?.rules())?.filter(({ health }) => health !== 'ok');
    this.#expect('the rules that cannot be evaluated', broken, []);
    const ever = await this.#prometheus?.series('count by (alertname) (count_over_time(ALERTS{alertstate="firing"}[1h]))');
    const names = ever
      ?.map(({ metric }) => metric['alertname'] ?? '')
      .filter((name) => !possibleAlerts.test(name))
      .sort();
    this.#expect('the alerts that have fired', names, expectedAlerts.toSorted());
    print(`  these alerts have fired and ended: ${names?.join(', ')}`);
    this.#prometheus?.stop();
  }

  /**
   * Each restored partition must be a prefix of its original, with all that a client had seen before the backup.
   * @param {Client} source @param {Client} restored @param {ReadonlyMap<string, number>} ends
   */
  async #compareRecords(source, restored, ends) {
    let recordsCount = 0;
    for (const [name, end] of ends) {
      const [topic, partition] = [name.slice(0, name.lastIndexOf('-')), Number(name.slice(name.lastIndexOf('-') + 1))];
      const [original, copy] = await Promise.all([
        readPartition(source, topic, partition),
        readPartition(restored, topic, partition),
      ]);
      if (copy.length < end) this.#scene.onViolation('restore-differs', `${name} has ${copy.length} of ${end} records`);
      const different = copy.find((record, index) => record !== original[index]);
      if (different !== undefined) this.#scene.onViolation('restore-differs', `${name} has ${different.slice(0, 80)}`);
      recordsCount += copy.length;
    }
    this.#scene.print(`  compared ${recordsCount} restored records in ${ends.size} partitions`);
  }

  /**
   * The restored transactions must be whole, and include all that were committed before the backup.
   * @param {Ledger} before @param {Ledger} copied @param {Ledger} after
   */
  #compareTransactions(before, copied, after) {
    for (const id of new Set([...before.keys(), ...copied.keys()]))
      if (!isDeepStrictEqual(copied.get(id), after.get(id)))
        this.#scene.onViolation('restore-differs', `the transaction ${id} has ${copied.get(id)} instead of ${after.get(id)}`);
    this.#scene.print(`  compared ${copied.size} restored transactions`);
  }

  /** Waits until exactly these alerts fire, and the one for the stopped group. @param {readonly string[]} alerts */
  async #awaitAlerts(...alerts) {
    const wanted = [lagAlert, ...alerts].sort().join(', ');
    const isClean = await this.#scene.waitFor(async () => {
      const firing = (await this.#firing()).filter((alert) => !possibleAlerts.test(alert)).join(', ');
      return firing === wanted ? undefined : `the firing alerts are [${firing}] instead of [${wanted}]`;
    });
    if (isClean) this.#scene.print(`  firing: ${wanted}`);
  }

  /** Each alert's name, with its group or its node if it has one. */
  async #firing() {
    const alerts = await this.#prometheus?.series('ALERTS{alertstate="firing"}');
    if (alerts === undefined) throw new Error('Prometheus does not respond');
    return alerts
      .map(({ metric }) => `${metric['alertname']} ${metric['group'] ?? metric['instance'] ?? metric['node'] ?? ''}`.trim())
      .sort();
  }

  /** @param {string} what @param {unknown} actual @param {unknown} expected */
  #expect(what, actual, expected) {
    if (!isDeepStrictEqual(actual, expected))
      this.#scene.onViolation('unexpected', `${what}: ${JSON.stringify(actual)} instead of ${JSON.stringify(expected)}`);
  }

  /**
   * Runs a `millrace` command as the super user. Resolves with its output, or rejects with its error message.
   * @param {string} line @param {{ input?: string, env?: object }} [options]
   */
  async #run(line, { input = '', env = {} } = {}) {
    const environment = { ...this.#scene.nodes.access.environment, ...env };
    const running = promisify(execFile)(process.execPath, [millrace, ...line.split(' ')], {
      env: environment,
      timeout: commandMsMax,
    });
    // A command may exit before its input is closed.
    running.child.stdin?.on('error', () => undefined).end(input);
    return (await running).stdout;
  }
}

/**
 * Each committed record as one line, with its offset and timestamp.
 * @param {Client} client
 * @param {string} topic
 * @param {number} partition
 */
async function readPartition(client, topic, partition) {
  const lines = [];
  for await (const { offset, timestamp, value } of read(client, { topic, partition, from: 'beginning' }))
    lines.push(`${partition}@${offset} ${timestamp} ${Buffer.from(value ?? [])}`);
  return lines;
}

/** @typedef {ReadonlyMap<string, readonly string[]>} Ledger The committed records of each transaction. */

/** @param {Client} client @returns {Promise<Ledger>} */
async function readLedger(client) {
  const partitions = await Promise.all(
    Array.from({ length: ledger.partitions }, (_, partition) => readPartition(client, ledger.topic, partition)),
  );
  // A value is the transaction's ID, a slash and a number.
  return Map.groupBy(partitions.flat(), (line) => line.slice(line.lastIndexOf(' ') + 1, line.lastIndexOf('/')));
}
