// Handlers of the WebSocket requests for producers. `produce` gets the requests that native code, the *fast path*, has not
// handled by itself. `importBatches` stores batches at given offsets, for example for a mirror or a restore.

import { failed, type Result } from '@millrace/common/result';
import type { Failure } from '@millrace/protocol/errors';
import { topicIdOf } from '@millrace/protocol/ids';
import { offset } from '@millrace/protocol/offset';
import { acksNameOf, durabilities, durabilityNameOf } from '@millrace/protocol/proto/enums';
import type { ProduceRequest, ProduceResult as WireResult } from '@millrace/protocol/proto/generated/messages';
import type { Draft } from '@millrace/protocol/proto/messages';
import { actions } from '@millrace/protocol/security/actions';
import type { StoredBatch } from '../../../model/ports.js';
import { transactionalIdProblem } from '../../../model/transactions.js';
import type { Access } from '../../authorization/access.js';
import { allocateProducerFor, visitorCheckOf } from '../../authorization/visitor-writes.js';
import { checkProduce } from '../../authorization/web-rules.js';
import { forwardedWrite, type ProduceEntry } from '../../operations/produce.js';
import { invalidRequest, limitExceeded, type MessageContext, type MessageHandler, wireError } from './handler.js';

const timeoutMsDefault = 30_000;
const timeoutMsMax = 300_000;

/** Maximum entries per request. Each is routed and sent separately. */
const entriesMax = 10_000;

export const produce: MessageHandler<'produce'> = function* (context, requestId, body, access) {
  const acks = acksNameOf(body.acks);
  const durability = durabilityNameOf(body.minDurability);
  if (acks === undefined || durability === undefined)
    return context.fail(requestId, invalidRequest('unknown value for acks or durability_min'));
  if (body.entries.length > entriesMax)
    return context.fail(requestId, limitExceeded(`a request may contain at most ${entriesMax} batches`));
  const { transactionalId } = body;
  const problem = transactionalId === '' ? undefined : transactionalIdProblem(transactionalId);
  if (problem !== undefined) return context.fail(requestId, problem);
  if (transactionalId !== '' && acks !== 'all')
    return context.fail(requestId, invalidRequest('the batches of a transaction must be sent with ACKS_ALL'));
  const timeoutMs = Math.min(body.timeoutMs || timeoutMsDefault, timeoutMsMax);
  const minDurability = durability === 'none' ? undefined : durability;
  const { entries, denials } = access.isEnforced
    ? authorize(context, access, body)
    : { entries: body.entries, denials: undefined };
  const visitorCheck = visitorCheckOf(context.operations, access, context.grants);
  const request = { acks, timeoutMs, minDurability, createsTopics: true, forwards: true, entries, visitorCheck };
  const transaction = { transactionalId, transactionVersion: 2 } as const;
  yield* context.operations.produce.startStepwise(transactionalId === '' ? request : { ...request, transaction }, (results) => {
    let next = 0;
    const all = denials?.map((denial) => (denial === undefined ? (results[next++] as AppendResult) : failed(denial))) ?? results;
    context.respond(requestId, { produce: { results: all.map(wireResult) } });
  });
};

/**
 * Returns the allowed entries and the denial of each entry, checking each topic once. `grants.offer` lets the fast path take
 * this connection's later writes to the allowed topics.
 */
function authorize(
  { operations, grants }: MessageContext,
  access: Access,
  { transactionalId, entries }: ProduceRequest,
): { readonly entries: readonly ProduceEntry[]; readonly denials: readonly (Failure | undefined)[] } {
  const { view } = operations.routing;
  const topics = [...new Set(entries.map(({ topic }) => topic))];
  const ofTransaction = transactionalId === '' ? undefined : access.check(actions.transact(transactionalId));
  const byTopic = new Map(topics.map((topic) => [topic, ofTransaction ?? checkProduce(access, view, topic)]));
  if (transactionalId === '')
    grants.offer(
      'write',
      topics.flatMap((topic) => view.topic(topic) ?? []),
    );
  const denials = entries.map(({ topic }) => byTopic.get(topic));
  for (const denial of denials) if (denial !== undefined) operations.produce.count.rejected(denial.error);
  return { entries: entries.filter((_, index) => denials[index] === undefined), denials };
}

/** The result for one batch as reported to the client, which omits the next offset. */
export type AppendResult = Result<Omit<StoredBatch, 'next'> | undefined, Failure>;

export function wireResult(result: AppendResult): Draft<WireResult> {
  if (!result.ok) return { error: wireError(result.error), leaderEpoch: result.error.leaderEpoch ?? 0 };
  if (result.value === undefined) return {};
  const { base, leaderEpoch, logStart, timestampMs, durability, isDuplicate, isLogAppendTime } = result.value;
  return {
    baseOffset: base,
    leaderEpoch,
    logStartOffset: logStart,
    durability: durabilities[durability],
    isDuplicate,
    appendTimeMs: isLogAppendTime ? timestampMs : undefined,
  };
}

export const allocateProducer: MessageHandler<'allocateProducer'> = async (context, requestId, _, { requester }) => {
  const result = await allocateProducerFor(context.operations, requester.principal);
  if (result.ok) context.respond(requestId, { allocateProducer: result.value });
  else context.fail(requestId, result.error);
};

export const importBatches: MessageHandler<'importBatches'> = (context, requestId, body, { requester }) => {
  if (requester.principal.visitor !== undefined)
    return context.fail(requestId, {
      error: 'cluster-authorization-failed',
      message: 'a visitor cannot import batches; log in without a scope',
    });
  const topicId = topicIdOf(body.topicId);
  if (body.topicId.length > 0 && topicId === undefined)
    return context.fail(requestId, invalidRequest('a topic id must be 16 bytes long'));
  const entries = [{ topic: body.topic, partition: body.partition, batch: body.batches }];
  const asImport = { expectedEnd: offset(body.expectedEndOffset), topicId };
  context.operations.produce.start({ ...forwardedWrite, entries, asImport }, (results) => {
    for (const result of results) {
      if (result.ok) context.respond(requestId, { importBatches: { endOffset: result.value?.next } });
      else context.fail(requestId, result.error);
    }
  });
};

export const listOpenTransactions: MessageHandler<'listOpenTransactions'> = (context, requestId, { topic, partition }) => {
  context.operations.transactions.producersOf({ topic, partition }, (result) => {
    if (!result.ok) return context.fail(requestId, result.error);
    const transactions = result.value.flatMap(({ producerId, producerEpoch, transactionStart: firstOffset }) =>
      firstOffset === undefined ? [] : { producerId, producerEpoch, firstOffset },
    );
    context.respond(requestId, { listOpenTransactions: { transactions } });
  });
};
