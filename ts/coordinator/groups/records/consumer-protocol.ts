import { Message } from '@millrace/protocol/kafka/api';
import { CodecError } from '@millrace/protocol/kafka/codec-error';
import { bytes, type Decoded, type Fields, int32, list, rows, string } from '@millrace/protocol/kafka/field';
import { Reader } from '@millrace/protocol/kafka/reader';
import { VersionedCodec } from './stored.js';

// The subscriptions and assignments that classic members of the protocol type `consumer` exchange. Later versions only add
// fields at the end, so they are read as the last known version.

export const consumerProtocolType = 'consumer';

const lastVersion = 3;
const partitionsByTopic = rows({ topic: string, partitions: list(int32) });
const subscriptionFields = {
  topics: list(string),
  userData: bytes.nullable(),
  owned: partitionsByTopic.since(1),
  generationId: int32.since(2).default(-1),
  rackId: string.since(3).nullable().default(null),
};
const assignmentFields = { assigned: partitionsByTopic, userData: bytes.nullable() };

export type ClassicSubscription = Decoded<typeof subscriptionFields>;
export type ClassicPartitions = ClassicSubscription['owned'];

/** Returns a decoder that gives `undefined` for malformed bytes. */
function decoderOf<F extends Fields>(name: string, fields: F): (encoded: Uint8Array) => Decoded<F> | undefined {
  const message = new Message(name, fields, [0, lastVersion], Number.POSITIVE_INFINITY);
  return (encoded) => {
    try {
      const reader = new Reader(encoded);
      const version = reader.int16();
      return version < 0 ? undefined : message.decode(Math.min(version, lastVersion), reader);
    } catch (error) {
      if (error instanceof CodecError) return undefined;
      throw error;
    }
  };
}

export const decodeSubscription = decoderOf('subscription', subscriptionFields);
/** Reads only the start of a subscription, and so accepts one whose later fields are malformed. */
export const decodeSubscribedTopics = decoderOf('subscription', { topics: subscriptionFields.topics });
export const decodeAssignment = decoderOf('assignment', assignmentFields);

const assignment = new VersionedCodec('assignment', assignmentFields, { last: 0 });

/** All versions have the same fields, and every client reads the first. Not all of them accept null user data. */
export function encodeAssignment(assigned: ClassicPartitions): Uint8Array {
  return assignment.encode(0, { assigned, userData: new Uint8Array(0) });
}
