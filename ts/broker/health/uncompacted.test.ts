import { expect, test } from 'vitest';
import type { ViewedTopic } from '../../cluster/view.js';
import type { TopicId } from '../../model/ids.js';
import type { TopicConfigs } from '../../model/topic-config.js';
import { UncompactedTopicWarner } from './uncompacted.js';

const topic = (name: string, policy?: string): ViewedTopic => {
  const configs: TopicConfigs = policy === undefined ? {} : { 'cleanup.policy': policy };
  return { route: { name, topicId: name as TopicId } as ViewedTopic['route'], configs };
};

test('warns once per compact-only topic, and again only after its policy changes or it is recreated', () => {
  const warnings: (readonly string[])[] = [];
  const uncompacted = new UncompactedTopicWarner((topics) => warnings.push(topics));
  const update = (changed: readonly ViewedTopic[]) => {
    uncompacted.update({ changed, removed: [] });
    return warnings.splice(0);
  };
  const all = [topic('a'), topic('b', 'compact'), topic('c', 'compact,delete'), topic('d', 'compact')];
  expect(update([...all, topic('__consumer_offsets', 'compact')])).toEqual([['b', 'd']]);
  expect(update([topic('b', 'compact')])).toEqual([]);
  expect(update([topic('b', 'delete')])).toEqual([]);
  expect(update([topic('b', 'compact')])).toEqual([['b']]);
  uncompacted.update({ changed: [], removed: [{ topicId: 'b' as TopicId, name: 'b' }] });
  expect(update([topic('b', 'compact')])).toEqual([['b']]);
});
