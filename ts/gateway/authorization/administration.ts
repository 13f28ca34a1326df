// A node with an admin listener serves only applications on its other gateway listeners. An HTTP route is for applications if it has
// `isForApplications`, and a WebSocket request if it is in `applicationRequests`. Everything else is administration, so whatever is
// added later stays off the public listeners until it is marked.

import type { Failure } from '../../model/errors.js';
import type { ClientTransport } from '../../model/listeners.js';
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
