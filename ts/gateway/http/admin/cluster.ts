// Handlers of the admin API's operations on the cluster and its nodes: status, settings, leader elections, draining and removing
// nodes, and scrubbing (verifying the stored data). A request has already passed its operation's access rule and schemas.

import { failed, ok } from '@millrace/common/result';
import { actions } from '@millrace/protocol/security/actions';
import { type DepartureRequest, metadataVersions } from '../../../model/cluster.js';
import { driveProblems, isIsolated, linkProblems } from '../../../model/cluster-health.js';
import { withGatewaysFor } from '../../../model/config/listeners.js';
import { allNodes } from '../../../model/config/node-configs.js';
import { describeNodeSettings } from '../../../model/config/node-settings.js';
import { describeDrive } from '../../../model/drives.js';
import { auditedCommands } from '../../authorization/audited-commands.js';
import { ofVisibleTopics, visibleCluster, visibleDamage } from '../../authorization/web-rules.js';
import { describeCluster } from '../../operations/metadata.js';
import { type AdminContext, type AdminHandlers, audited, invalid, mapped, partitionResults, toConfigChange } from './handler.js';
import { topicSummaries } from './topics.js';

function setDeparture({ operations, access }: AdminContext, change: string, request: DepartureRequest) {
  const { nodeId, throttle } = request;
  return mapped(audited(access, change, { nodeId, throttle }, operations.commands.setDeparture(request)), () => ({ nodeId }));
}

function scrub({ operations, access }: AdminContext, starts: boolean) {
  return mapped(operations.nodeCommands.scrub(starts), (nodes) => ({ nodes: visibleDamage(access, nodes) }));
}

/** The request may be forwarded to the controller, so its size is bounded here. */
const electedPartitionsMax = 10_000;

const ifAny = (driveProblems: readonly string[]) => (driveProblems.length > 0 ? { driveProblems } : {});

export const clusterHandlers = {
  async describeCluster({ includeTopics }, context) {
    const { operations, access, transport } = context;
    const cluster = visibleCluster(access, await describeCluster(operations));
    const { view } = operations.routing;
    const links = linkProblems(view.nodes);
    const extras = {
      ...(includeTopics && { topicSummaries: topicSummaries(context, true) }),
      ...ifAny(driveProblems(view).map(({ nodeId, drive }) => describeDrive(nodeId, drive))),
      ...(links.length > 0 && { linkProblems: links }),
    };
    return ok({ ...cluster, nodes: withGatewaysFor(transport, cluster.nodes), clocks: operations.node.clocks(), ...extras });
  },
  describeVersions(_, { operations }) {
    const { metadataVersion, nodes } = operations.routing.view;
    return ok({
      metadataVersion,
      releaseMetadataVersion: metadataVersions.max,
      nodes: nodes.map(({ nodeId, version, metadataVersions: { max } }) => ({ nodeId, version, metadataVersionMax: max })),
    });
  },
  describeUsage: (_, { operations }) => mapped(operations.commands.describeUsage(), (nodes) => ({ nodes })),
  describeNode(_, { operations: { node, routing, counts }, transport }) {
    const { clusterId, nodeId, nodes } = routing.view;
    const reasons = node.notReadyReasons();
    return ok({
      nodeId,
      clusterId,
      nodes: withGatewaysFor(transport, nodes),
      version: node.version,
      uptimeMs: Math.floor(node.uptimeMs()),
      isReady: reasons.length === 0,
      reasons,
      isStarting: node.isStarting(),
      isIsolated: isIsolated(routing.view),
      offline: node.offlineCounts(),
      shards: routing.shards.length,
      ...counts(),
      dataSize: node.dataSize(),
      diskFree: node.diskFree(),
      logLevel: node.logLevel(),
      ...ifAny(node.drives().flatMap((drive) => (drive.state === 'online' ? [] : [describeDrive(nodeId, drive)]))),
    });
  },
  listConnections: (_, { operations }) => mapped(operations.nodeCommands.listConnections(), (connections) => ({ connections })),
  getLogLevel: (_, { operations }) => ok({ level: operations.node.logLevel() }),
  setLogLevel: (request, { operations, access }) =>
    mapped(audited(access, 'set-log-level', request, operations.nodeCommands.setLogLevel(request.level)), () => request),
  electLeaders({ type: kind = 'preferred', partitions }, { operations, access }) {
    if ((partitions?.length ?? 0) > electedPartitionsMax) {
      const message = `an election request may name at most ${electedPartitionsMax} partitions; name none to include all`;
      return failed({ error: 'limit-exceeded', message });
    }
    const commands = auditedCommands(operations.commands, access);
    return mapped(commands.electLeaders({ kind, ...(partitions && { partitions }) }), partitionResults);
  },
  checkStop({ nodes, rack, ignoreTopics }, { operations, access }) {
    if (nodes !== undefined && !/^\d{1,10}(,\d{1,10})*$/.test(nodes))
      return invalid('nodes must be node IDs, separated by commas');
    // Ignoring a topic would reveal whether it exists, so this needs the permission to describe it.
    const ignoredTopics = (ignoreTopics ? ignoreTopics.split(',') : []).filter((name) =>
      access.allows(actions.describeTopic(name)),
    );
    const checking = operations.commands.checkStop({ nodeIds: [...new Set(nodes?.split(',').map(Number))], rack, ignoredTopics });
    return mapped(checking, (check) => ({ ...check, partitions: ofVisibleTopics(access, check.partitions) }));
  },
  chooseVoters: (choice, { operations, access }) =>
    mapped(audited(access, 'choose-voters', choice, operations.commands.chooseVoters(choice)), (target) => ({ target })),
  drainNode: ({ node, throttle }, context) =>
    setDeparture(context, 'drain-node', { nodeId: node, departure: 'draining', throttle }),
  undoDrain: ({ node }, context) => setDeparture(context, 'undo-drain', { nodeId: node, departure: undefined }),
  removeNode: ({ node }, context) => setDeparture(context, 'remove-node', { nodeId: node, departure: 'removing' }),
  describeScrub: (_, context) => scrub(context, false),
  startScrub: (_, context) => audited(context.access, 'start-scrub', {}, scrub(context, true)),
  describeSettings(request, { operations: { node, routing, commands } }) {
    const { node: nodeId = routing.view.nodeId } = request;
    const isOwn = nodeId === routing.view.nodeId;
    const local = isOwn ? ok({ settings: node.settings, logLevel: node.logLevel() }) : commands.describeLocalSettings(nodeId);
    return mapped(local, (found) => ({ nodeId, settings: describeNodeSettings(nodeId, found, routing.view) }));
  },
  alterSettings: ({ node = allNodes, validateOnly = false, ...change }, { operations, access }) =>
    auditedCommands(operations.commands, access).alterNodeConfigs(node, toConfigChange(change), validateOnly),
} satisfies Partial<AdminHandlers>;
