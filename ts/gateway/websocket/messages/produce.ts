import type { Failure } from '../../../model/ports.js';
import type { Result } from '../../../model/result.js';
import { transactionalIdProblem } from '../../../model/transactions.js';
import { acksNameOf, durabilities, durabilityNameOf } from '../../../wire/proto/enums.js';
import type { ProduceResult as WireResult } from '../../../wire/proto/generated/messages.js';
import type { Draft } from '../../../wire/proto/messages.js';
import type { StoredBatch } from '../../operations/produce.js';
import { wireError } from './failure.js';
import type { MessageHandler } from './handler.js';

const timeoutMsDefault = 30_000;
const timeoutMsMax = 300_000;

/** Maximum entries per request. Each is routed and sent separately, all within one event loop tick. */
const entriesMax = 10_000;

export const produce: MessageHandler<'produce'> = (context, requestId, body) => {
  const acks = acksNameOf(body.acks);
  const durability = durabilityNameOf(body.minDurability);
  if (acks === undefined || durability === undefined) {
    return context.fail(requestId, { error: 'invalid-request', message: 'unknown value for acks or durability_min' });
  }
  if (body.entries.length > entriesMax) {
    return context.fail(requestId, { error: 'limit-exceeded', message: `a request may contain at most ${entriesMax} batches` });
  }
  const { transactionalId } = body;
  const problem = transactionalId === '' ? undefined : transactionalIdProblem(transactionalId);
  if (problem !== undefined) return context.fail(requestId, problem);
  if (transactionalId !== '' && acks !== 'all') {
    return context.fail(requestId, {
      error: 'invalid-request',
      message: 'the batches of a transaction must be sent with ACKS_ALL',
    });
  }
  const timeoutMs = Math.min(body.timeoutMs || timeoutMsDefault, timeoutMsMax);
  const minDurability = durability === 'none' ? undefined : durability;
  const request = { acks, timeoutMs, minDurability, createsTopics: true, forwards: true, entries: body.entries };
  const transaction = { transactionalId, transactionVersion: 2 } as const;
  context.operations.produce.start(transactionalId === '' ? request : { ...request, transaction }, (results) => {
    context.respond(requestId, { produce: { results: results.map(wireResult) } });
  });
};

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
