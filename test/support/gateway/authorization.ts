import type { ClusterCommands } from '../../../ts/cluster/node/admin-commands.js';
import { createAuthorization } from '../../../ts/gateway/operations/authorization.js';
import { KeyTurns } from '../../../ts/gateway/operations/key-turns.js';
import { Quotas } from '../../../ts/gateway/operations/quotas.js';
import type { Leaders } from '../../../ts/gateway/partitions/leaders.js';
import { QuotaEnforcer } from '../../../ts/gateway/quotas/quota-enforcer.js';
import type { AuthorizationSettings } from '../../../ts/gateway/settings.js';
import { noAuditLog } from '../../../ts/model/security/audit.js';
import type { SecurityView } from '../../../ts/model/security/tables.js';
import { defaultSettings } from './settings.js';

const ignore = () => undefined;

/** The operations about authorization and quotas, without logs and metrics. Security is off unless `settings` are given. */
export function quietAuthorization(security: SecurityView, commands: ClusterCommands, settings?: AuthorizationSettings) {
  return {
    ...createAuthorization(settings, { security, commands, audit: noAuditLog, log: { debug: ignore }, countDenied: ignore }),
    quotas: new Quotas(security, commands),
    quotaEnforcer: quietEnforcer(security),
  };
}

function quietEnforcer(security: SecurityView): QuotaEnforcer {
  const [clock, count] = [{ monotonicMs: () => performance.now() }, { throttled: ignore, rejected: ignore }];
  return new QuotaEnforcer(defaultSettings.quotas, { security, clock, count });
}

/** The turns of a node with one thread. */
export function quietTurns(leaders: Leaders): KeyTurns {
  const quotaEnforcer = quietEnforcer(leaders.routing.view.security);
  return new KeyTurns({ leaders, hosts: [], gateway: 0, quotaEnforcer, log: { debug: ignore, info: ignore } });
}
