// Checks the calls of a proxy connection that commit and fetch a group's offsets, and their results.

import type { GroupOffsetsCall } from '../../model/group-offsets.js';
import { type Check, isText, listOf, optional, shape } from '../../peer/json.js';

/** These values come from clients, and the coordinator judges them. */
const isNumber: Check = (value) => Number.isFinite(value);

const isOffsets = listOf(
  shape({ topic: isText, partition: isNumber, offset: isNumber, leaderEpoch: optional(isNumber), metadata: optional(isText) }),
);
const isProducer = shape({ transactionalId: isText, producerId: isNumber, producerEpoch: isNumber });

export const offsetCalls: Readonly<Record<GroupOffsetsCall['method'], { readonly request: Check; readonly result: Check }>> = {
  commitOffsets: {
    request: shape({ groupId: isText, offsets: isOffsets, producer: optional(isProducer) }),
    result: (value) => value === undefined,
  },
  fetchOffsets: { request: shape({ groupId: isText, topics: optional(listOf(isText)) }), result: isOffsets },
};
