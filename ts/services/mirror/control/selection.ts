// Applies a mirror's regular expressions, which select the topics and consumer groups that it copies from its source cluster.

import { errorForName } from '@millrace/client/internal/core/errors';
import { compileTopicRegex } from '@millrace/common/linear-regex';
import { failed, ok, type Result } from '@millrace/common/result';
import { copiesLess, type NewMirror } from '@millrace/protocol/admin/mirror';
import type { SourceMetadata, SourceTopic } from '../../../kafka-client/cluster.js';

const partitionsMax = 20_000;

/** Topics whose names begin with two underscores hold a cluster's own state, and are never mirrored. */
export function topicSelector({ topics }: NewMirror): (name: string) => boolean {
  const matches = compile(topics, 'The topic pattern');
  return (name) => !name.startsWith('__') && matches(name);
}

/** The source's topics that the mirror should copy. Fails if they have too many partitions. */
export function selectedTopics(mirror: NewMirror, { topics }: SourceMetadata): Result<ReadonlyMap<string, SourceTopic>, string> {
  const isSelected = topicSelector(mirror);
  const selected = new Map([...topics].filter(([name]) => isSelected(name)));
  const count = [...selected.values()].reduce((sum, { partitionsCount }) => sum + partitionsCount, 0);
  return count > partitionsMax
    ? failed(`${count} partitions match, but a mirror can have ${partitionsMax}; use several`)
    : ok(selected);
}

/**
 * Without a pattern, all groups match, unless the mirror leaves out old records (`copiesLess`). Then none does, because consumers
 * cannot move from the source to such an incomplete copy.
 */
export function groupSelector(mirror: NewMirror): (name: string) => boolean {
  const matches = compile(mirror.groups ?? (copiesLess(mirror) ? '' : '.*'), 'The group pattern');
  return (name) => name !== '' && matches(name);
}

function compile(regex: string, subject: string): (name: string) => boolean {
  const compiled = compileTopicRegex(regex, subject);
  if (!compiled.ok) throw errorForName('invalid-regular-expression', compiled.error);
  return compiled.value;
}
