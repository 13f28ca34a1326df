import { parseAddress } from '@millrace/common/quantities';
import type { ClusterStatus, NodeStatus } from '@millrace/protocol/admin/cluster-status';
import { noNode } from '../../model/cluster.js';
import { checkTableOptions, clientOptions, type GatewayAddress, tableOptions } from '../client/bootstrap.js';
import { withGateway } from '../client/client-session.js';
import { plainRows } from '../client/columns.js';
import { probe } from '../client/probe.js';
import { requestNode } from '../client/rest.js';
import { awaitHealth } from '../cluster/await-health.js';
import { requestScrub } from '../cluster/scrub-page.js';
import { quorumCells, type StatusReport, stateOf, statusPage } from '../cluster/status-page.js';
import { defineCommand } from '../command.js';

const reachTimeoutMs = 3_000;

export const command = defineCommand({
  summary: "Show the cluster's nodes, controller and unhealthy partitions, and the status of the node at --bootstrap",
  example: 'millrace cluster status',
  options: {
    wait: {
      kind: 'flag',
      help: 'first wait until every node is active and every replica is in sync, as between the steps of a rolling restart',
    },
    ...tableOptions,
    ...clientOptions,
  },
  run({ options }, terminal) {
    checkTableOptions(options);
    const show = async (address: GatewayAddress, otherAddresses: readonly GatewayAddress[]) => {
      if (options.wait) await awaitHealth([address, ...otherAddresses], terminal);
      const report = await requestReport(address);
      if (options.json) terminal.out(`${JSON.stringify(jsonOf(report))}\n`);
      else terminal.out(options.tsv ? plainRows(rowsOf(report)) : statusPage(report));
      return 'done' as const;
    };
    return withGateway(options, terminal, show, { isForStatus: true });
  },
});

/** Uses REST, because a node that is starting or has been cut off for long accepts no WebSocket client. */
async function requestReport(address: GatewayAddress): Promise<StatusReport> {
  const get = (path: string): Promise<unknown> => requestNode(address, { method: 'GET', path, responseSizeMax: 16 << 20 });
  const cluster = (await get('/api/v1/cluster')) as ClusterStatus;
  // A node of the previous release has no scrub.
  const [described, scrub] = await Promise.all([get('/api/v1/node'), requestScrub(address, 'GET').catch(() => [])]);
  const node = described as StatusReport['node'];
  const others = cluster.nodes.filter(({ nodeId }) => nodeId !== node.nodeId);
  return { cluster, node, scrub, unreachable: cluster.controllerId === noNode ? await unreachableOf(others, address) : [] };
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

function jsonOf({ cluster, node, unreachable, scrub }: StatusReport) {
  const { clusterId, controllerId, nodes, quorum = null, counts, unhealthy, clocks } = cluster;
  const damaged = scrub.flatMap(({ nodeId, status }) => (status?.damaged ?? []).map((replica) => ({ nodeId, ...replica })));
  const dropped = scrub.flatMap(({ nodeId, status }) => (status?.dropped ?? []).map((file) => ({ nodeId, ...file })));
  return { clusterId, controllerId, nodes, quorum, ...counts, unhealthy, damaged, dropped, unreachable, clocks, node };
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
