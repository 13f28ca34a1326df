import { createAuthorization } from '../../../ts/gateway/authorization/authorization.js';
import type { AuthorizationSettings } from '../../../ts/gateway/settings.js';
import type { ClusterCommands } from '../../../ts/model/ports.js';
import { noAuditLog } from '../../../ts/model/security/audit.js';
import type { SecurityView } from '../../../ts/model/security/tables.js';

const ignore = () => undefined;

/** The operations about authorization, without logs and metrics. Security is off unless `settings` are given. */
export function quietAuthorization(security: SecurityView, commands: ClusterCommands, settings?: AuthorizationSettings) {
  return createAuthorization(settings, { security, commands, audit: noAuditLog, log: { debug: ignore }, countDenied: ignore });
}
