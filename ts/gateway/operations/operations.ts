import type { Clock } from '@millrace/common/clock';
import type { ClusterCommands } from '../../cluster/node/admin-commands.js';
import type { NodeCommands, NodeView } from '../../model/ports.js';
import type { AuditLog } from '../../model/security/audit.js';
import type { Authorizer } from '../../model/security/authorizer.js';
import type { Authenticator } from '../../model/security/login.js';
import type { ServiceCaller } from '../../model/services.js';
import type { AdministrationRefusal } from '../authorization/administration.js';
import type { FollowerReads } from '../partitions/follower-reads.js';
import type { KeyReads } from '../partitions/key-reads.js';
import type { Leaders } from '../partitions/leaders.js';
import type { Routing } from '../partitions/routing.js';
import type { QuotaEnforcer } from '../quotas/quota-enforcer.js';
import type { SessionLimits } from '../settings.js';
import type { QueueEvents } from '../share/queue-events.js';
import type { Acls } from './acls.js';
import type { Fetch } from './fetch.js';
import type { GroupOffsets } from './group-offsets.js';
import type { GroupRouting } from './group-routing.js';
import type { Groups } from './groups.js';
import type { KeyTurns } from './key-turns.js';
import type { MissingTopics } from './missing-topics.js';
import type { Produce } from './produce.js';
import type { Quotas } from './quotas.js';
import type { RequestServers } from './request-servers.js';
import type { Shares } from './shares.js';
import type { Transactions } from './transactions.js';
import type { Users } from './users.js';

/** The protocol-independent operations that the Kafka, WebSocket and HTTP handlers share. */
export interface Operations {
  /** The other operations check nothing, unless they take an `Access`. Their callers must ask the authorizer first. */
  readonly authorizer: Authorizer;
  readonly audit: AuditLog;
  readonly acls: Acls;
  readonly quotas: Quotas;
  readonly administrationRefusal: AdministrationRefusal;
  readonly quotaEnforcer: QuotaEnforcer;
  readonly routing: Routing;
  readonly leaders: Leaders;
  readonly followerReads: FollowerReads;
  readonly keyReads: Pick<KeyReads, 'select' | 'step' | 'atLeader'>;
  readonly commands: ClusterCommands;
  readonly nodeCommands: NodeCommands;
  readonly services: ServiceCaller;
  readonly missing: MissingTopics;
  readonly produce: Produce;
  readonly turns: KeyTurns;
  readonly fetch: Fetch;
  readonly groups: Groups;
  readonly groupRouting: GroupRouting;
  readonly groupOffsets: GroupOffsets;
  readonly requestServers: RequestServers;
  /** Share fetches and acknowledgements for partitions on any node. */
  readonly shares: Shares;
  /** The same for Kafka clients, which connect to each partition's leader. */
  readonly localShares: Shares;
  readonly queueEvents: QueueEvents;
  readonly transactions: Transactions;
  readonly authenticator: Authenticator;
  readonly users: Users;
  readonly node: NodeView;
  readonly clock: Clock;
  readonly limits: SessionLimits;
  /** The whole node's Kafka and WebSocket connections, and its subscriptions. */
  readonly counts: () => { readonly connections: number; readonly subscriptions: number };
}
