// The commands that start with `millrace cluster`.

import { setTimeout as sleep } from 'node:timers/promises';
import type { Client, ElectionResult } from '@millrace/client';
import type { Admin, ClusterVersions, ConnectionUsage, NodeScrubStatus, NodeStatus, ScrubProgress } from '@millrace/client/admin';
import { durationText, formatAddress, parseAddress } from '@millrace/common/quantities';
import { noNode } from '../../model/cluster.js';
import { logLevels } from '../../model/config/log-level.js';
import { adminAt } from '../client/admin.js';
import { clientOptions, type GatewayAddress, jsonOption, printResult, tableOptions } from '../client/bootstrap.js';
import { withAddresses, withClient, withGateway, withNode } from '../client/client-session.js';
import { columns, counted, listing, nodeIdText, plainRows, sizeText } from '../client/columns.js';
import { probe } from '../client/probe.js';
import { withProgress } from '../client/progress.js';
import { checkedPartition, existingTopic } from '../client/topics.js';
import { awaitHealth, timeoutOption, waitSecondsOf } from '../cluster/await-health.js';
import { ClusterPoller, followDeparture, nodeArgument, nodeIdOf, noWaitOption } from '../cluster/departure.js';
import { scrubPage } from '../cluster/scrub-page.js';
import { quorumCells, type StatusReport, stateOf, statusPage } from '../cluster/status-page.js';
import { defineCommand, type Terminal } from '../command.js';
import { UsageError } from '../usage-error.js';

const reachTimeoutMs = 3_000;

export const clusterStatus = defineCommand({
  summary: "Show the cluster's health, nodes and unhealthy partitions; exits with 8 if it is degraded, and 9 if it is unhealthy",
  example: 'millrace cluster status',
  options: {
    wait: {
      kind: 'flag',
      help: 'first wait until the cluster has started, every node is active and every replica is in sync; warnings then leave the exit code at 0',
    },
    ...timeoutOption,
    ...tableOptions,
    tsv: {
      kind: 'flag',
      help: 'print a tab-separated row for each node, without a header: node, gateway, kafka, quorum, ready, version, data bytes, free bytes, state (fenced means down), metadata lag, leaders, replicas, rack, peer; only the node that responds has ready and the bytes',
    },
    ...clientOptions,
  },
  run({ options }, terminal) {
    const seconds = waitSecondsOf(options);
    const show = (report: StatusReport) => {
      if (options.json) terminal.out(`${JSON.stringify(jsonOf(report))}\n`);
      else terminal.out(options.tsv ? plainRows(rowsOf(report)) : statusPage(report));
      const { verdict } = report.health;
      return verdict === 'unhealthy'
        ? verdict
        : verdict === 'healthy' || options.wait
          ? ('done' as const)
          : ('degraded' as const);
    };
    return options.wait
      ? withAddresses(options, terminal, (addresses) => awaitHealth(addresses, requestReport, seconds, terminal).then(show))
      : withGateway(options, terminal, (address) => requestReport(address).then(show), { isForStatus: true });
  },
});

/** Uses REST, because a node that is starting or has been cut off for long accepts no WebSocket client. */
async function requestReport(address: GatewayAddress): Promise<StatusReport> {
  const admin = adminAt(address);
  const cluster = await admin.describeCluster({ includeTopics: false });
  // The rest of the report is still useful if the node cannot get the scrub's status or the verdict, as while it starts.
  const [node, { nodes: scrub }, health] = await Promise.all([
    admin.describeNode(),
    admin.describeScrub().catch(() => ({ nodes: [] })),
    admin.describeHealth().catch(() => ({ verdict: 'unknown' as const, problems: [], nodes: [], consumers: [] })),
  ]);
  const others = cluster.nodes.filter(({ nodeId }) => nodeId !== node.nodeId);
  return {
    cluster,
    node,
    scrub,
    health,
    runbooksUrl: `${address.ssl ? 'https' : 'http'}://${formatAddress(address)}/runbooks.html`,
    unreachable: cluster.controllerId === noNode ? await unreachableOf(others, address) : [],
  };
}

/** Only a controller can fence a node, so without one the metadata still shows dead nodes as active. */
async function unreachableOf(nodes: readonly NodeStatus[], { ssl }: GatewayAddress): Promise<readonly number[]> {
  const signal = AbortSignal.timeout(reachTimeoutMs);
  const found = nodes.map(async ({ nodeId, gateway }) => {
    const address = parseAddress(gateway);
    const kind = address && (await probe({ ...address, ssl }, signal)).kind;
    return ['gateway', 'unavailable', 'rejected', 'tls-failed'].includes(kind ?? '') || gateway === '' ? [] : [nodeId];
  });
  return (await Promise.all(found)).flat();
}

function jsonOf({ cluster, node, unreachable, scrub, health }: StatusReport) {
  const { clusterId, controllerId, nodes, quorum = null, counts, unhealthy, clocks } = cluster;
  const damaged = scrub.flatMap(({ nodeId, status }) => (status?.damaged ?? []).map((replica) => ({ nodeId, ...replica })));
  const dropped = scrub.flatMap(({ nodeId, status }) => (status?.dropped ?? []).map((file) => ({ nodeId, ...file })));
  return { health, clusterId, controllerId, nodes, quorum, ...counts, unhealthy, damaged, dropped, unreachable, clocks, node };
}

/** One row per node. Readiness and disk usage are known only for the node that responded. */
function rowsOf(report: StatusReport) {
  const { cluster, node: own } = report;
  return cluster.nodes.map((node) => {
    const { nodeId, gateway, kafka, version, leaders, replicas, rack = '', peer = '' } = node;
    const [role, lag] = quorumCells(cluster, nodeId);
    const readiness = own.isReady ? 'ready' : 'not ready';
    const status = nodeId === own.nodeId ? [readiness, own.version, own.dataSize, own.diskFree] : ['', version, '', ''];
    return [nodeId, gateway, kafka.join(','), role, ...status, stateOf(report, node), lag, leaders, replicas, rack, peer];
  });
}

export const clusterVersions = defineCommand({
  summary: "Show each node's release, and what an upgrade is still waiting for",
  example: 'millrace cluster versions',
  options: { ...jsonOption, ...clientOptions },
  run: ({ options }, terminal) =>
    withGateway(options, terminal, async (address) => {
      const response = await adminAt(address).describeVersions();
      return printResult(terminal, options, response, () => versionsPage(response));
    }),
});

function versionsPage({ metadataVersion, releaseMetadataVersion, nodes }: ClusterVersions): string {
  const rows = nodes.map(({ nodeId, version, metadataVersionMax }) => [nodeId, version, metadataVersionMax]);
  const table = columns(['node', 'release', 'highest metadata version'], rows);
  const page = `${table}\nthe cluster uses metadata version ${metadataVersion}\n`;
  if (metadataVersion >= releaseMetadataVersion) return page;
  const behind = nodes
    .filter(({ metadataVersionMax }) => metadataVersionMax <= metadataVersion)
    .map(({ nodeId }) => `node ${nodeId}`);
  return `${page}to raise it, start the new release without --metadata-version-max on ${behind.join(', ')}\n`;
}

const uncleanWarning =
  'millrace: warning: an unclean election can make a replica leader that lacks acknowledged records; those records are then lost for good\n';

export const clusterElectLeaders = defineCommand({
  summary: 'Move partitions back to their preferred leaders, or force a leader on offline partitions',
  example: 'millrace cluster elect-leaders',
  options: {
    topic: { kind: 'text', short: 't', value: 'NAME', help: 'only partitions of this topic (default: all topics)' },
    partition: { kind: 'count', short: 'p', value: 'N', min: 0, max: 100_000, help: 'only this partition of --topic' },
    unclean: {
      kind: 'flag',
      help: 'give each offline partition its best live replica as leader; acknowledged records that this replica lacks are lost for good',
    },
    ...jsonOption,
    ...clientOptions,
  },
  run({ options }, terminal) {
    const { topic, partition } = options;
    if (topic === undefined && partition !== undefined) throw new UsageError('--partition requires --topic');
    const type = options.unclean ? 'unclean' : 'preferred';
    return withClient(options, terminal, async (client) => {
      const selection = topic === undefined ? {} : { partitions: await partitionsOf(client, topic, partition) };
      if (options.unclean) terminal.error(uncleanWarning);
      const all = await client.admin.electLeaders({ type, ...selection });
      const needed = all.filter(({ error }) => error?.code !== 'election-not-needed');
      const results = await withLeaders(client, needed);
      terminal.out(options.json ? `${JSON.stringify({ type, results })}\n` : describe(results, options.unclean));
      return results.some(({ error }) => error !== undefined) ? 'failed' : 'done';
    });
  },
});

async function partitionsOf(client: Client, name: string, only: number | undefined) {
  const topic = await existingTopic(client, name);
  const numbers = only === undefined ? topic.partitions.map(({ partition }) => partition) : [checkedPartition(topic, only)];
  return numbers.map((partition) => ({ topic: name, partition }));
}

async function withLeaders(client: Client, results: readonly ElectionResult[]) {
  const described = results.length === 0 ? [] : await client.admin.listTopics();
  const topics = new Map(described.map(({ name, partitions }) => [name, partitions]));
  return results.map(({ topic, partition, error }) => {
    const leaderId = topics.get(topic)?.[partition]?.leaderId ?? 0;
    return { topic, partition, leaderId, error: error && { code: error.code, message: error.message } };
  });
}

function describe(results: Awaited<ReturnType<typeof withLeaders>>, isUnclean: boolean): string {
  if (results.length === 0) return `no partition needs ${isUnclean ? 'an unclean' : 'a preferred'} leader election\n`;
  const rows = results.map(({ topic, partition, leaderId, error }) => [
    topic,
    partition,
    nodeIdText(leaderId),
    error?.message ?? 'elected',
  ]);
  const elected = results.filter(({ error }) => error === undefined).length;
  const failures = elected < results.length ? `; ${results.length - elected} failed` : '';
  return `${columns(['topic', 'partition', 'leader', 'result'], rows)}elected ${counted(elected, 'leader')}${failures}\n`;
}

export const clusterDrain = defineCommand({
  summary: 'Move all replicas and leaders off a node while it keeps serving, and give it no new ones',
  example: 'millrace cluster drain 4 --throttle 50MiB',
  positionals: [nodeArgument],
  options: {
    throttle: {
      kind: 'size',
      value: 'SIZE',
      min: 0,
      help: "bytes per second that each node may copy; 0 is unlimited; repeat the command to change it (default: the controller's rebalance-throttle)",
    },
    undo: { kind: 'flag', help: 'stop draining or removing the node; replicas that have already moved stay where they are' },
    ...noWaitOption,
    ...jsonOption,
    ...clientOptions,
  },
  run({ options, positionals }, terminal) {
    const nodeId = nodeIdOf(positionals[0]);
    const { throttle, undo } = options;
    if (undo && throttle !== undefined) throw new UsageError('--undo takes no --throttle');
    const report = (state: string, text: string) => {
      return printResult(terminal, options, { nodeId, state }, `${text}\n`);
    };
    return withGateway(options, terminal, async (address, others) => {
      const admin = adminAt(address);
      await (undo ? admin.undoDrain({ node: nodeId }) : admin.drainNode({ node: nodeId, throttle }));
      if (undo) return report('serving', `node ${nodeId} takes replicas again; millrace cluster rebalance moves some back to it`);
      if (options['no-wait']) return report('draining', `node ${nodeId} is draining`);
      const poller = new ClusterPoller([address, ...others]);
      const outcome = await followDeparture({ poller, nodeId, isDone: (node) => (node?.replicas ?? 0) === 0 }, terminal);
      if (outcome !== 'done') return outcome;
      return report(
        'drained',
        `node ${nodeId} is drained; next: millrace cluster remove ${nodeId}, or millrace cluster drain ${nodeId} --undo`,
      );
    });
  },
});

export const clusterRemove = defineCommand({
  summary: "Remove a drained or dead node for good; a dead node's replicas are first rebuilt on other nodes",
  example: 'millrace cluster remove 4',
  positionals: [nodeArgument],
  options: { ...noWaitOption, ...jsonOption, ...clientOptions },
  run({ options, positionals }, terminal) {
    const nodeId = nodeIdOf(positionals[0]);
    const report = (state: string, text: string) => {
      return printResult(terminal, options, { nodeId, state }, `${text}\n`);
    };
    return withGateway(options, terminal, async (address, others) => {
      const poller = new ClusterPoller([address, ...others]);
      // Learns the other nodes' addresses, because this one may be about to stop.
      if (!options['no-wait']) await poller.learnAddresses();
      await adminAt(address).removeNode({ node: nodeId });
      if (options['no-wait']) return report('removing', `node ${nodeId} is being removed`);
      const outcome = await followDeparture({ poller, nodeId, isDone: (node) => node === undefined }, terminal);
      return outcome === 'done' ? report('removed', `node ${nodeId} is removed, and its ID cannot be used again`) : outcome;
    });
  },
});

const pollIntervalMs = 250;

export const clusterScrub = defineCommand({
  summary: 'Show or start the check of all stored records for damage, which nodes then repair from other replicas',
  example: 'millrace cluster scrub --start --wait',
  options: {
    start: { kind: 'flag', help: 'start a scrub at full speed on every node now' },
    wait: {
      kind: 'flag',
      help: 'wait for started scrubs and for repairs, and fail if damage remains or a node does not respond',
    },
    ...jsonOption,
    ...clientOptions,
  },
  run({ options }, terminal) {
    return withNode(options, terminal, async (address) => {
      const admin = adminAt(address);
      const { nodes: first } = await (options.start ? admin.startScrub() : admin.describeScrub());
      const nodes = options.wait ? await untilSettled(admin, first, terminal) : first;
      terminal.out(options.json ? `${JSON.stringify({ nodes })}\n` : scrubPage(nodes, Date.now()));
      return options.wait && nodes.some(({ status }) => status?.damagedCount !== 0) ? 'failed' : 'done';
    });
  },
});

function isBusy({ status }: NodeScrubStatus): boolean {
  return status !== undefined && (status.progress?.isRequested === true || status.repairingCount > 0);
}

async function untilSettled(admin: Admin, first: readonly NodeScrubStatus[], terminal: Terminal) {
  /** Each node's latest progress. A node that has finished no longer reports any. */
  const seen = new Map<number, ScrubProgress>();
  const sum = (field: Exclude<keyof ScrubProgress, 'isRequested'>) =>
    [...seen.values()].reduce((total, each) => total + each[field], 0);
  const snapshot = () => {
    const part = sum('checkedReplicas') / Math.max(1, sum('totalReplicas'));
    return { count: Math.round(sum('checkedBytes') / 2 ** 20), part };
  };
  return withProgress(terminal, 'MiB', snapshot, async () => {
    let nodes = first;
    while (nodes.some(isBusy)) {
      for (const { nodeId, status } of nodes) {
        const last = seen.get(nodeId);
        const current = status?.progress?.isRequested
          ? status.progress
          : last && { ...last, checkedReplicas: last.totalReplicas };
        if (current !== undefined) seen.set(nodeId, current);
      }
      await sleep(pollIntervalMs);
      nodes = (await admin.describeScrub()).nodes;
    }
    return nodes;
  });
}

export const clusterConnections = defineCommand({
  summary: "Show a node's 20 busiest connections and whether their clients have stopped reading",
  example: 'millrace cluster connections',
  options: { ...tableOptions, ...clientOptions },
  run({ options }, terminal) {
    return withNode(options, terminal, async (address) => {
      const { connections } = await adminAt(address).listConnections();
      const heading = ['address', 'protocol', 'user', 'client', 'in/s', 'out/s', 'blocked for'];
      const rows = options.tsv ? connections.map(toRawRow) : connections.map(toDisplayRow);
      return printResult(terminal, options, { connections }, () => listing(options, heading, rows));
    });
  },
});

function toRawRow({ address, protocol, principal, client = '', received, sent, blockedMs }: ConnectionUsage) {
  return [address, protocol, client, received, sent, blockedMs, userOf(principal)];
}

function toDisplayRow({ address, protocol, principal, client = '', received, sent, blockedMs }: ConnectionUsage) {
  return [
    address,
    protocol,
    userOf(principal),
    client,
    sizeText(received),
    sizeText(sent),
    blockedMs === 0 ? '' : durationText(blockedMs),
  ];
}

/** The name as quotas use it. */
function userOf(principal = ''): string {
  return principal.replace(/^User:/, '');
}

export const clusterLogLevel = defineCommand({
  summary: "Show or change a running node's log level",
  example: 'millrace cluster log-level --set debug',
  options: {
    set: {
      kind: 'choice',
      choices: logLevels,
      help: 'new log level for the node at --bootstrap; reverts to its log-level setting on restart',
    },
    ...jsonOption,
    ...clientOptions,
  },
  run({ options }, terminal) {
    return withNode(options, terminal, async (address) => {
      const { set } = options;
      const admin = adminAt(address);
      const { level } = await (set === undefined ? admin.getLogLevel() : admin.setLogLevel({ level: set }));
      const text = set === undefined ? `${level}\n` : `log level set to ${level} until the node restarts\n`;
      return printResult(terminal, options, { level }, text);
    });
  },
});
