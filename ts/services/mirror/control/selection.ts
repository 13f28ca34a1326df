import { errorForName } from '@millrace/client/internal/core/errors';
import { compileTopicRegex } from '@millrace/common/linear-regex';
import type { NewMirror } from '@millrace/protocol/admin/mirror';

/** Topics whose names begin with two underscores hold a cluster's own state, and are never mirrored. */
export function topicSelector({ topics }: NewMirror): (name: string) => boolean {
  const matches = compile(topics, 'The topic pattern');
  return (name) => !name.startsWith('__') && matches(name);
}

export function groupSelector({ groups = '.*' }: NewMirror): (name: string) => boolean {
  const matches = compile(groups, 'The group pattern');
  return (name) => name !== '' && matches(name);
}

function compile(regex: string, subject: string): (name: string) => boolean {
  const compiled = compileTopicRegex(regex, subject);
  if (!compiled.ok) throw errorForName('invalid-regular-expression', compiled.error);
  return compiled.value;
}
