import { type TopicId, topicIdBytes, topicIdOf } from '@millrace/protocol/ids';
import { BadField, type FieldReader, type FieldWriter } from './fields.js';

const topicIdSize = 16;

export function encodeTopicId(id: TopicId, fields: FieldWriter): void {
  fields.raw(topicIdBytes(id));
}

export function decodeTopicId(fields: FieldReader): TopicId {
  const id = topicIdOf(fields.raw(topicIdSize));
  if (id === undefined) throw new BadField('a topic ID must be 16 bytes long');
  return id;
}
