import type { ShareHost } from '../../model/groups/share-records.js';
import { noAuditLog } from '../../model/security/audit.js';
import { noServices } from '../../model/services.js';
import { auditAppender } from '../audit/audit-topic.js';
import { AuditWriter } from '../audit/audit-writer.js';
import { administrationRefusal } from '../authorization/administration.js';
import { createAuthorization } from '../operations/authorization.js';
import { Fetch } from '../operations/fetch.js';
import { GroupOffsets } from '../operations/group-offsets.js';
import { GroupRouting } from '../operations/group-routing.js';
import { Groups } from '../operations/groups.js';
import { KeyTurns } from '../operations/key-turns.js';
import { loginOperations } from '../operations/login.js';
import { MissingTopics } from '../operations/missing-topics.js';
import type { Operations } from '../operations/operations.js';
import { Produce } from '../operations/produce.js';
import { Quotas } from '../operations/quotas.js';
import { RequestServers } from '../operations/request-servers.js';
import { SchemaValidator } from '../operations/schema-validator.js';
import { Shares } from '../operations/shares.js';
import { Transactions } from '../operations/transactions.js';
import { VerificationQueues } from '../operations/verification-queues.js';
import { ProducerOwners } from '../operations/verifier.js';
import { KeyReads } from '../partitions/key-reads.js';
import { QuotaEnforcer } from '../quotas/quota-enforcer.js';
import { fetchResponseSizeMax, sessionLimitsOf } from '../settings.js';
import { QueueEvents } from '../share/queue-events.js';
import type { GatewayContext } from './context.js';
import type { PartitionAccess } from './partition-access.js';

/**
 * Creates the operations that all protocols share, and the writer of the audit topic if there is one. `localHost` serves the
 * share partitions of this thread's shard.
 */
export function createOperations(
  { settings, ports, metrics, deadlines, fetchMemory }: GatewayContext,
  { routing, leaders, followerReads, tails }: PartitionAccess,
  localHost: ShareHost,
  counts: Operations['counts'],
) {
  const fetch = new Fetch({
    tails,
    deadlines,
    memory: fetchMemory,
    sizeMax: Math.min(fetchResponseSizeMax, settings.fetchMemoryMax / 4),
    waitingMax: settings.waitingFetchesMax,
  });
  const { commands, nodeCommands, node, clock, coordinators, recordWork, services = noServices } = ports;
  const missing = new MissingTopics(routing, commands, settings.waitingSizeMax / 4);
  const count = metrics.produce;
  const { batchSizeMax } = settings.limits;
  const owners = settings.authorization === undefined ? undefined : new ProducerOwners();
  const transactions = new Transactions({ leaders, commands, coordinators: ports.transactionCoordinators }, owners);
  const verifications = new VerificationQueues(transactions.verifier, settings.waitingSizeMax);
  const common = { deadlines, clock, recordWork };
  const schemaPorts = { ...common, services, count: metrics.schemaValidated };
  const schemas = new SchemaValidator(schemaPorts, settings.waitingSizeMax);
  const produce = new Produce({ ...common, leaders, verifications, schemas, missing, node, batchSizeMax, count, log: ports.log });
  const groups = new Groups({ routing, commands, coordinators });
  const groupRouting = new GroupRouting(leaders, groups);
  const hosts: ShareHost[] = [...ports.shardHosts];
  hosts[ports.gateway] = localHost;
  const { cluster, log, gateway } = ports;
  let auditWriter: AuditWriter | undefined;
  if (settings.hasAuditTopic) {
    const append = auditAppender({ routing, commands, produce, clock });
    const { nodeId } = cluster.view;
    auditWriter = new AuditWriter({ nodeId, gateway, batchSizeMax, clock, log, count: metrics.audit, append });
  }
  const audit = auditWriter ?? ports.audit ?? noAuditLog;
  const { security } = cluster.view;
  const countDenied = metrics.denied;
  const authorization = createAuthorization(settings.authorization, { security, commands, audit, log, countDenied });
  authorization.authorizer.followTopics(cluster);
  const quotaEnforcer = new QuotaEnforcer(
    { ...settings.quotas, hasVisitors: settings.authorization !== undefined },
    { security, clock, count: metrics.quotas },
  );
  const operations: Operations = {
    ...authorization,
    quotas: new Quotas(security, commands, settings.quotas.defaults),
    quotaEnforcer,
    routing,
    leaders,
    followerReads,
    keyReads: new KeyReads({ routing, clock, log, markReadByKey: (topic) => commands.markReadByKey(topic) }),
    commands,
    nodeCommands,
    services,
    missing,
    produce,
    turns: new KeyTurns({ leaders, hosts: ports.shardHosts, gateway, quotaEnforcer, log }),
    fetch,
    groups,
    groupRouting,
    groupOffsets: new GroupOffsets(groupRouting, { routing, groups, transactions }),
    requestServers: new RequestServers(routing, groupRouting, deadlines),
    shares: new Shares({ leaders, deadlines, hosts }, true),
    localShares: new Shares({ leaders, deadlines, hosts }, false),
    queueEvents: new QueueEvents({ clock, log, countWriteFailure: () => metrics.each.deadLetterFailures.add() }),
    transactions,
    ...loginOperations(settings.login, { cluster, commands, clock, audit, log, count: metrics.logins }),
    node,
    clock,
    limits: sessionLimitsOf(settings),
    counts,
    administrationRefusal: administrationRefusal(settings.listeners),
  };
  return { operations, auditWriter };
}
