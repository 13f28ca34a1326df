import { isInternalTopic } from './internal-topics.js';

export const topicNameLengthMax = 249;

/** Validates a name for a new topic by Kafka's rules. Returns an error message, or `undefined` if clients may use the name. */
export function topicNameError(name: string): string | undefined {
  if (name === '') return 'Topic name is invalid: the empty string is not allowed';
  if (name === '.' || name === '..') return `Topic name is invalid: '${name}' is not allowed`;
  if (name.length > topicNameLengthMax)
    return `Topic name is invalid: its length, ${name.length}, is longer than the max allowed length ${topicNameLengthMax}`;
  if (!/^[a-zA-Z0-9._-]+$/.test(name))
    return "Topic name is invalid: it contains one or more characters other than ASCII alphanumerics, '.', '_' and '-'";
  // '.' and '_' collide in topic names, so a lookalike name would prevent the cluster from creating the internal topic.
  if (isInternalTopic(name.replaceAll('.', '_'))) return `Topic name is invalid: '${name}' is reserved for an internal topic`;
  return undefined;
}
