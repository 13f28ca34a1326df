import type { ResourceType } from '@millrace/protocol/security/acl';
import type { ClusterCommands } from '../../cluster/node/admin-commands.js';
import type { DebugLog } from '../../model/ports.js';
import type { AuditLog } from '../../model/security/audit.js';
import type { SecurityView } from '../../model/security/tables.js';
import { AclAuthorizer } from '../authorization/acl-authorizer.js';
import type { AuthorizationSettings } from '../settings.js';
import { Acls } from './acls.js';

export interface AuthorizationPorts {
  readonly security: SecurityView;
  readonly commands: ClusterCommands;
  readonly audit: AuditLog;
  readonly log: Pick<DebugLog, 'debug'>;
  countDenied(resourceType: ResourceType): void;
}

/** A client chooses these names, and they can be megabytes long. */
const loggedLengthMax = 250;

/** Creates the parts of a gateway's operations that concern authorization. `settings` is undefined if security is off. */
export function createAuthorization(settings: AuthorizationSettings | undefined, ports: AuthorizationPorts) {
  const { security, commands, audit, log } = ports;
  const authorizer = new AclAuthorizer(settings, {
    security,
    onDenied: (requester, action) => {
      const { principal, request } = requester;
      const { operation, resourceType } = action;
      ports.countDenied(resourceType);
      audit.record({ type: 'denial', requester, action });
      const resourceName = action.resourceName?.slice(0, loggedLengthMax);
      const { name, subject, host } = principal;
      const fields = { principal: name, subject, host, request, operation, resourceType, resourceName };
      log.debug(fields, 'request denied; millrace acl explain shows why');
    },
  });
  return { authorizer, audit, acls: new Acls(authorizer.policy, commands) };
}
