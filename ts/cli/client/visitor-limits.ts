// The command-line options that say which topics and keys a visitor may use, and their conversion to the fields of an API
// request. A visitor is the holder of a limited token, typically a web page.
//
// `millrace token` (../commands/token.ts) puts these limits into one token. `millrace visitor set` puts them into a rule set,
// which the cluster stores and applies to many tokens. For example, `--read-topic 'orders^=ann/'` becomes `readTopics: [{ topic:
// 'orders', keyPrefixes: ['ann/'] }]`.
//
// On a state topic, which is a compacted topic that holds the current value of each key, `--read-topic` allows only the current
// values. `--history-topic` also allows the earlier ones.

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

/** Returns the request's fields for the parsed `limitOptions`. Without any topic, the three lists of topics are left out. */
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
