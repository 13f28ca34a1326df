// Handlers of the requests about the connection and the cluster's metadata.

import { isTimeConfirmed } from '@millrace/common/clock';
import { failed, ok, type Result } from '@millrace/common/result';
import type { Failure } from '@millrace/protocol/errors';
import { actions } from '@millrace/protocol/security/actions';
import { withGatewaysFor } from '../../../model/config/listeners.js';
import type { ClusterView } from '../../../model/ports.js';
import type { Access } from '../../authorization/access.js';
import { checkAutoCreation, visibleTopics } from '../../authorization/web-rules.js';
import { findTopics } from '../../operations/metadata.js';
import { limitExceeded, type MessageHandler } from './handler.js';
import { wireTopic } from './topics.js';

export const ping: MessageHandler<'ping'> = (context, requestId) => {
  const { clock, leaders } = context.operations;
  const [nowMs, isTimeUnconfirmed] = [clock.wallMs(), !isTimeConfirmed(clock)];
  context.respond(requestId, { pong: { nowMs, isTimeUnconfirmed, paceMs: context.paceMs, ...leaders.reachability } });
};

export const refreshLogin: MessageHandler<'refreshLogin'> = async (context, requestId, { token }) => {
  const failure = await context.identity.refresh(token);
  // A producer ID may be tied to the old token. Revoking the grants, which let native code accept this connection's batches,
  // makes it fail now. Otherwise it would fail at a reconnect, when the client cannot know whether its batches in flight were
  // stored.
  if (context.identity.caller.principal.tokenId !== undefined) context.grants.revoke();
  if (failure === undefined) context.respond(requestId, { refreshLogin: { identity: context.identity.description } });
  else context.fail(requestId, failure);
};

/** Maximum number of topics that one request may create. */
const createdMax = 100;
/** Each name is authorized, and each denial counted and audited. */
const namedMax = 20_000;

export const metadata: MessageHandler<'metadata'> = (context, requestId, { topics, createMissing }, access) => {
  const { routing, missing } = context.operations;
  if (createMissing && topics.length > createdMax)
    return context.fail(requestId, limitExceeded(`at most ${createdMax} topics can be created at once`));
  if (topics.length > namedMax) return context.fail(requestId, limitExceeded(`a request may name at most ${namedMax} topics`));
  const allowed = access.isEnforced ? allowedTopics(access, routing.view, topics, createMissing) : ok(topics);
  if (!allowed.ok) return context.fail(requestId, allowed.error);
  findTopics(routing, missing, { topics: allowed.value, createsMissing: createMissing }, (result) => {
    if (!result.ok) return context.fail(requestId, result.error);
    const { clusterId, controllerId } = routing.view;
    const nodes = withGatewaysFor(context.transport, routing.view.nodes).filter(({ state }) => state !== 'fenced');
    context.respond(requestId, {
      metadata: { clusterId, controllerId, nodes, topics: visibleTopics(access, result.value).map(wireTopic) },
    });
  });
};

/** A topic that is denied is left out, like one that does not exist. If that leaves none, the request fails. */
function allowedTopics(
  access: Access,
  view: ClusterView,
  topics: readonly string[],
  createsMissing: boolean,
): Result<readonly string[], Failure> {
  const names = [...new Set(topics)];
  const denials = names.map(
    (name) => access.check(actions.describeTopic(name)) ?? (createsMissing ? checkAutoCreation(access, view, name) : undefined),
  );
  const allowed = names.filter((_, index) => denials[index] === undefined);
  return allowed.length === 0 && denials[0] !== undefined ? failed(denials[0]) : ok(allowed);
}
