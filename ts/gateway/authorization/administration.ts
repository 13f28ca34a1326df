// If a node has an admin listener, its other gateway listeners refuse administrative requests. Every request is administrative,
// except for HTTP routes with `isForApplications` and the WebSocket requests in `applicationRequests`. A new route or request is
// therefore refused on the public listeners until it is marked.

import type { Failure } from '@millrace/protocol/errors';
import type { ClientTransport } from '../../model/config/listeners.js';
import type { GatewayListenerSettings } from '../settings.js';

/** Returns the error for an administrative request of this client, or `undefined` if its listener serves those. */
export type AdministrationRefusal = (transport: ClientTransport) => Failure | undefined;

export function administrationRefusal(listeners: readonly GatewayListenerSettings[]): AdministrationRefusal {
  const admin = listeners.find(({ isAdmin }) => isAdmin);
  const refusal: Failure | undefined = admin && {
    error: 'policy-violation',
    message: `this port serves only applications; for administration, metrics and the console, connect to the node's admin-gateway (${admin.protocol}, port ${admin.port})`,
  };
  return ({ isAdmin, isInProcess }) => (isAdmin || isInProcess ? undefined : refusal);
}
