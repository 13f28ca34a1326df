import { createAuthorization } from '../../../ts/gateway/authorization/authorization.js';
import type { ClusterCommands } from '../../../ts/model/ports.js';
import { noAuditLog } from '../../../ts/model/security/audit.js';
import type { SecurityView } from '../../../ts/model/security/tables.js';

const ignore = () => undefined;

/** The operations about authorization, for a gateway with security off. */
export function withoutAuthorization(security: SecurityView, commands: ClusterCommands) {
  return createAuthorization(undefined, { security, commands, audit: noAuditLog, log: { debug: ignore }, countDenied: ignore });
}
