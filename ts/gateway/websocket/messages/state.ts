// The WebSocket handlers that read one key (`getRecord`) and write it conditionally (`writeRecord`). The SDK's `get` sends the
// first. Its `update` sends both: it reads the key, and writes the new value if the key has not changed (docs/internals/keys.md).
//
// To keep the updates of a hot key from failing each other, an update can wait for a turn: a short period in which the other
// updates of that key wait (../../operations/key-turns.ts). A read with `turnMs` above 0 belongs to an update. It takes a turn if
// its previous write had a conflict, or if the leader reports that another client has one. The write ends the turn. A
// `writeRecord` without a `change` only ends the turn.

import { topicIdBytes, topicIdOf } from '@millrace/protocol/ids';
import { durabilityNameOf } from '@millrace/protocol/proto/enums';
import type { TopicRoute } from '../../../model/ports.js';
import { inRequest, type RequestQueue, runningQueue } from '../../requests/queue.js';
import { findUpdatable, writeIfUnchanged } from '../../tables/conditional-write.js';
import { lookUpKey } from '../../tables/lookup.js';
import { type MessageHandler, tooMuchUnread } from './handler.js';
import { wireResult } from './produce.js';

const writeIdLengthMax = 64;

// Both handlers copy the bytes that they keep, because a message is valid only until its handler returns.

export const getRecord: MessageHandler<'getRecord'> = (context, requestId, body, access) => {
  const { operations, tables, subscriptions } = context;
  const { topic, turnMs, hasConflicted } = body;
  const key = new Uint8Array(body.key);
  const connection = runningQueue() as RequestQueue;
  const topicToUpdate = turnMs === 0 ? undefined : findUpdatable(operations, access, topic, key);
  if (topicToUpdate?.ok === false) return context.fail(requestId, topicToUpdate.error);
  const read = (hasTurn: boolean) =>
    lookUpKey(tables, { topic, key, access, flow: subscriptions.flow }, (result) => {
      if (topicToUpdate && !hasTurn && result.ok && result.value.answer?.isContended) return readInTurn(topicToUpdate.value);
      const { partition, batch } = (result.ok && result.value.record?.isTombstone === false && result.value.record) || {};
      if (!result.ok || !context.canSend(batch?.length ?? 0)) {
        if (topicToUpdate && hasTurn) operations.turns.end(topicToUpdate.value, key, connection);
        return context.fail(requestId, result.ok ? tooMuchUnread : result.error);
      }
      const { topicId, answer } = result.value;
      // The key has no later record below this offset. The client sends it back as part of its write's condition.
      const position = answer && { topicId: topicIdBytes(topicId), offset: answer.position };
      context.respondImmediately(requestId, { getRecord: { partition, batch, position, hasTurn } });
    });
  const readInTurn = (route: TopicRoute): void =>
    operations.turns.take(
      route,
      key,
      connection,
      turnMs,
      inRequest(() => read(true)),
    );
  if (topicToUpdate && hasConflicted) readInTurn(topicToUpdate.value);
  else read(false);
};

export const writeRecord: MessageHandler<'writeRecord'> = (context, requestId, body, access) => {
  const { operations, tables, subscriptions } = context;
  const { change } = body;
  const key = new Uint8Array(body.key);
  const requests = runningQueue() as RequestQueue;
  const topic = findUpdatable(operations, access, body.topic, key);
  if (!topic.ok) return context.fail(requestId, topic.error);
  if (change === null) {
    operations.turns.end(topic.value, key, requests);
    return context.respond(requestId, { writeRecord: {} });
  }
  const { ifOffset, position, writeId, timestampMs: timestamp } = change;
  const durability = durabilityNameOf(change.minDurability);
  if (writeId === '' || writeId.length > writeIdLengthMax || (ifOffset ?? position) === null || durability === undefined) {
    const message = `a change needs a write_id of at most ${writeIdLengthMax} characters, an if_offset or a position, and a known min_durability`;
    return context.fail(requestId, { error: 'invalid-request', message });
  }
  const copy = (bytes: Uint8Array | null) => bytes && new Uint8Array(bytes);
  const headers = change.headers.map(({ name, value }) => ({ name: new Uint8Array(name), value: copy(value) }));
  const request = {
    ...{ topic: topic.value, record: { key, value: copy(change.value), headers, timestamp }, ifOffset, writeId },
    ...(position && { position: position.offset, topicId: topicIdOf(position.topicId) }),
    resentAfterMs: change.resentAfterMs ?? undefined,
    minDurability: durability === 'none' ? undefined : durability,
  };
  writeIfUnchanged(operations, tables, { ...request, access, flow: subscriptions.flow, requests }, (outcome) => {
    operations.turns.end(topic.value, key, requests);
    if (outcome.ok)
      context.respond(requestId, { writeRecord: { partition: outcome.value.partition, result: wireResult(outcome) } });
    else context.fail(requestId, outcome.error);
  });
};
