import type { ResourceType } from '@millrace/protocol/security/acl';
import type { DebugLog } from '../../model/ports.js';
import type { AuditLog } from '../../model/security/audit.js';
import type { SecurityView } from '../../model/security/tables.js';
import type { AuthorizationSettings } from '../settings.js';
import { AclAuthorizer } from './acl-authorizer.js';

export interface AuthorizationPorts {
  readonly security: SecurityView;
  readonly audit: AuditLog;
  readonly log: Pick<DebugLog, 'debug'>;
  countDenied(resourceType: ResourceType): void;
}

/** A client chooses these names, and they can be megabytes long. */
const loggedLengthMax = 250;

/** Creates an authorizer that counts, audits and logs its denials. `settings` is undefined if security is off. */
export function createAuthorizer(settings: AuthorizationSettings | undefined, ports: AuthorizationPorts) {
  const { security, audit, log } = ports;
  return new AclAuthorizer(settings, {
    security,
    onDenied: (requester, action) => {
      const { principal, request } = requester;
      const { operation, resourceType } = action;
      ports.countDenied(resourceType);
      audit.record({ type: 'denial', requester, action });
      const resourceName = action.resourceName?.slice(0, loggedLengthMax);
      const fields = {
        principal: principal.name,
        subject: principal.subject,
        host: principal.host,
        request,
        operation,
        resourceType,
        resourceName,
      };
      log.debug(fields, 'request denied; millrace acl explain shows why');
    },
  });
}
