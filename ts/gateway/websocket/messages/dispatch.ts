// The dispatch table of the WebSocket protocol, which maps each request type to its handler. `dispatchRequest` starts the handler
// unless the request's deadline has passed, its port does not serve it, or its rule in access-rules.ts denies it.

import type { ClientMessage } from '@millrace/protocol/proto/generated/messages';
import type { Access } from '../../authorization/access.js';
import { deadlineFailure } from '../../requests/deadlines.js';
import { type AccessRule, accessRules, applicationRequests, type RequestName } from './access-rules.js';
import { admin } from './admin.js';
import { metadata, ping, refreshLogin } from './cluster.js';
import { fetch, history, listOffsets } from './fetch.js';
import { groupHeartbeat, joinGroup, leaveGroup } from './group-members.js';
import { commitOffsets, fetchOffsets, sendOffsets } from './group-offsets.js';
import type { MessageContext, MessageHandler } from './handler.js';
import { allocateProducer, importBatches, listOpenTransactions, produce } from './produce.js';
import { acknowledge, acquire, joinQueue, leaveQueue, queueHeartbeat } from './queues.js';
import { commitProgress, findServer } from './requests.js';
import { getRecord, writeRecord } from './state.js';
import { credit, openTable, subscribe, syncTable, unsubscribe } from './subscribe.js';
import { createTopic, deleteRecords, describeTopic } from './topics.js';
import { endTransaction, initTransactions } from './transactions.js';

const handlers: { readonly [Name in RequestName]: MessageHandler<Name> } = {
  ping,
  refreshLogin,
  produce,
  allocateProducer,
  importBatches,
  listOpenTransactions,
  subscribe,
  unsubscribe,
  credit,
  openTable,
  syncTable,
  fetch,
  getRecord,
  writeRecord,
  history,
  listOffsets,
  deleteRecords,
  admin,
  metadata,
  createTopic,
  describeTopic,
  initTransactions,
  sendOffsets,
  endTransaction,
  fetchOffsets,
  joinGroup,
  groupHeartbeat,
  leaveGroup,
  commitOffsets,
  commitProgress,
  findServer,
  joinQueue,
  acquire,
  acknowledge,
  queueHeartbeat,
  leaveQueue,
};

export function dispatchRequest(
  context: MessageContext,
  message: ClientMessage & { readonly body: RequestName },
  access: Access,
): unknown {
  const lateness = deadlineFailure(context.operations.clock, message.deadlineMs);
  if (lateness !== undefined) return context.fail(message.requestId, lateness);
  const body = (message as unknown as Readonly<Record<RequestName, unknown>>)[message.body];
  const rule = accessRules[message.body] as AccessRule<unknown>;
  const refusal = applicationRequests.has(message.body) ? undefined : context.operations.administrationRefusal(context.transport);
  const denial = refusal ?? (access.isEnforced && typeof rule === 'function' ? access.checkAll(rule(body, context)) : undefined);
  const handler = handlers[message.body] as MessageHandler<RequestName>;
  return denial === undefined
    ? handler(context, message.requestId, body as never, access)
    : context.fail(message.requestId, denial);
}
