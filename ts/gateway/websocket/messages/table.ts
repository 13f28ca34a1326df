import type { ClientMessage } from '@millrace/protocol/proto/generated/messages';
import type { Access } from '../../authorization/access.js';
import { type AccessRule, accessRules, applicationRequests } from './access-rules.js';
import { addPartitions } from './add-partitions.js';
import { allocateProducer } from './allocate-producer.js';
import { alterTopic } from './alter-topic.js';
import { createTopic } from './create-topic.js';
import { credit } from './credit.js';
import { deleteRecords } from './delete-records.js';
import { deleteTopic } from './delete-topic.js';
import { describeCluster } from './describe-cluster.js';
import { describeNode } from './describe-node.js';
import { describeTopic } from './describe-topic.js';
import { electLeaders } from './elect-leaders.js';
import { fetch, getRecord } from './fetch.js';
import {
  alterGroupConfigs,
  deleteGroup,
  describeGroup,
  describeGroupConfigs,
  listGroups,
  resetGroupOffsets,
} from './group-admin.js';
import { groupHeartbeat, joinGroup, leaveGroup } from './group-members.js';
import { commitOffsets, fetchOffsets, sendOffsets } from './group-offsets.js';
import type { MessageContext, MessageHandler } from './handler.js';
import { importBatches, listOpenTransactions } from './import-batches.js';
import { listOffsets } from './list-offsets.js';
import { issueToken, refreshLogin } from './login.js';
import { metadata } from './metadata.js';
import type { RequestName } from './names.js';
import { ping } from './ping.js';
import { produce } from './produce.js';
import { acknowledge, acquire, joinQueue, leaveQueue } from './queues.js';
import { listQuotas, setQuotas } from './quotas.js';
import {
  createAcls,
  createUser,
  deleteAcls,
  deleteUser,
  explainAccess,
  listAcls,
  listUsers,
  revokeSubject,
  revokeTokens,
  setUserPassword,
} from './security-admin.js';
import { subscribe } from './subscribe.js';
import { abortTransaction, describeTransaction, endTransaction, initTransactions, listTransactions } from './transactions.js';
import { unsubscribe } from './unsubscribe.js';

const handlers: { readonly [Name in RequestName]: MessageHandler<Name> } = {
  ping,
  refreshLogin,
  issueToken,
  produce,
  allocateProducer,
  importBatches,
  listOpenTransactions,
  subscribe,
  unsubscribe,
  credit,
  fetch,
  getRecord,
  listOffsets,
  deleteRecords,
  metadata,
  createTopic,
  deleteTopic,
  addPartitions,
  alterTopic,
  describeTopic,
  describeNode,
  describeCluster,
  electLeaders,
  initTransactions,
  sendOffsets,
  endTransaction,
  fetchOffsets,
  listTransactions,
  describeTransaction,
  abortTransaction,
  joinGroup,
  groupHeartbeat,
  leaveGroup,
  commitOffsets,
  listGroups,
  describeGroup,
  resetGroupOffsets,
  deleteGroup,
  describeGroupConfigs,
  alterGroupConfigs,
  listQuotas,
  setQuotas,
  joinQueue,
  acquire,
  acknowledge,
  leaveQueue,
  listUsers,
  createUser,
  setUserPassword,
  deleteUser,
  revokeSubject,
  revokeTokens,
  createAcls,
  listAcls,
  deleteAcls,
  explainAccess,
};

export function dispatchRequest(
  context: MessageContext,
  message: ClientMessage & { readonly body: RequestName },
  access: Access,
): unknown {
  const body = (message as unknown as Readonly<Record<RequestName, unknown>>)[message.body];
  const rule = accessRules[message.body] as AccessRule<unknown>;
  const refusal = applicationRequests.has(message.body) ? undefined : context.operations.administrationRefusal(context.transport);
  const denial = refusal ?? (access.isEnforced && typeof rule === 'function' ? access.checkAll(rule(body, context)) : undefined);
  const handler = handlers[message.body] as (
    context: MessageContext,
    requestId: number,
    body: unknown,
    access: Access,
  ) => unknown;
  return denial === undefined ? handler(context, message.requestId, body, access) : context.fail(message.requestId, denial);
}
