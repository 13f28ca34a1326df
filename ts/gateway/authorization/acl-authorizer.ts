import type { Failure } from '../../model/errors.js';
import type { Action } from '../../model/security/actions.js';
import type { AuditLog, Requester } from '../../model/security/audit.js';
import type { Authorizer } from '../../model/security/authorizer.js';
import type { Principal } from '../../model/security/principal.js';
import type { SecurityView } from '../../model/security/tables.js';
import type { AuthorizationSettings } from '../settings.js';

export interface AclAuthorizerPorts {
  readonly security: SecurityView;
  readonly audit: AuditLog;
}

/** One data thread's authorizer. */
export class AclAuthorizer implements Authorizer {
  readonly isEnabled: boolean;
  readonly #superUsers: ReadonlySet<string>;
  readonly #ports: AclAuthorizerPorts;
  readonly #callbacks = new Set<() => void>();

  constructor(settings: AuthorizationSettings | undefined, ports: AclAuthorizerPorts) {
    this.isEnabled = settings !== undefined;
    this.#superUsers = new Set(settings?.superUsers);
    this.#ports = ports;
  }

  allows({ name, scope }: Principal, _action: Action): boolean {
    return !this.isEnabled || (scope === undefined && this.#superUsers.has(name));
  }

  check(requester: Requester, action: Action): Failure | undefined {
    if (this.allows(requester.principal, action)) return undefined;
    this.#ports.audit.record({ type: 'denial', requester, action });
    return { error: 'cluster-authorization-failed' };
  }

  onChange(callback: () => void): () => void {
    this.#callbacks.add(callback);
    return () => void this.#callbacks.delete(callback);
  }
}
