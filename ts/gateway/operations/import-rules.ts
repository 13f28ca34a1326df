// Decides whether a partition takes producers' batches or imports. The store enforces the same, but cannot explain it.

import type { Failure } from '@millrace/protocol/errors';
import type { TopicId } from '@millrace/protocol/ids';
import type { ImportContext } from '../../model/ports.js';
import { isReadOnlyEpoch } from '../../model/read-only.js';
import type { RoutedPartition } from '../routing.js';

export interface ImportTerms extends ImportContext {
  readonly topicId?: TopicId | undefined;
}

export function checkWritable({ topic, route }: RoutedPartition): Failure | undefined {
  if (!isReadOnlyEpoch(route.leaderEpoch)) return undefined;
  const message = `topic ${topic.name} is read-only (read.only=true); promote its mirror, or wait until its restore has finished`;
  return { error: 'read-only-topic', message };
}

export function checkImportable(
  { topic, route }: RoutedPartition,
  { topicId = topic.topicId }: ImportTerms,
): Failure | undefined {
  if (topicId !== topic.topicId) return { error: 'stale-topic-id' };
  if (isReadOnlyEpoch(route.leaderEpoch)) return undefined;
  return {
    error: 'policy-violation',
    message: `topic ${topic.name} accepts no imports, because it does not have read.only=true`,
  };
}
