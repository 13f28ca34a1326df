// The options that say what a visitor may do, in a token or a rule set.

import { parseSize } from '@millrace/common/quantities';
import type { TopicLimit } from '@millrace/protocol/security/token-limits';
import { visitorLimitNames } from '@millrace/protocol/security/visitor';

/** Reads TOPIC, TOPIC=KEY or TOPIC^=PREFIX. A topic's name contains neither = nor ^. */
function topicLimitOf(text: string): TopicLimit {
  const at = text.indexOf('=');
  if (at < 0) return text;
  const name = text.slice(0, at);
  const key = text.slice(at + 1);
  return name.endsWith('^') ? { topic: name.slice(0, -1), keyPrefixes: [key] } : { topic: name, keys: [key] };
}

export const limitOptions = {
  'read-topic': {
    kind: 'list',
    value: 'NAME',
    help: 'allow reading this topic; NAME=KEY allows one key, and NAME^=PREFIX a key prefix',
  },
  'history-topic': { kind: 'list', value: 'NAME', help: "like --read-topic, and also a state topic's replaced and deleted rows" },
  'write-topic': { kind: 'list', value: 'NAME', help: 'like --read-topic, for writing' },
  limit: { kind: 'list', value: 'NAME=N', help: `change a default limit of a visitor: ${visitorLimitNames.join(', ')}` },
} as const;

export function limitsIn(options: Readonly<Record<keyof typeof limitOptions, readonly string[]>>) {
  const readTopics = options['read-topic'].map(topicLimitOf);
  const historyTopics = options['history-topic'].map(topicLimitOf);
  const writeTopics = options['write-topic'].map(topicLimitOf);
  const limits = options.limit.map((text) => text.split('=')).map(([name, value]) => [name, parseSize(value ?? '')]);
  return {
    ...(limits.length > 0 && { limits: Object.fromEntries(limits) }),
    ...(readTopics.length + historyTopics.length + writeTopics.length > 0 && { readTopics, historyTopics, writeTopics }),
  };
}
