import { type ErrorName, errors, type Failure } from '@millrace/protocol/errors';
import type { GroupError } from '../../model/groups/group-errors.js';

/** The coordinator's errors that only Kafka's protocol has, and what WebSocket and REST clients get instead. */
const counterparts: Readonly<Partial<Record<GroupError | ErrorName, Required<Pick<Failure, 'error' | 'message'>>>>> = {
  'invalid-group-id': { error: 'invalid-request', message: 'the group ID is empty or too long' },
  'offset-metadata-too-large': { error: 'invalid-request', message: 'its metadata is longer than offset.metadata.max.bytes' },
  'invalid-commit-offset-size': { error: 'limit-exceeded', message: 'the group has too many offsets' },
  'policy-violation': { error: 'limit-exceeded', message: 'the coordinator is out of memory for groups; delete unused groups' },
  'illegal-generation': { error: 'stale-member-epoch', message: errors['stale-member-epoch'].text },
  'fenced-member-epoch': { error: 'unknown-member-id', message: 'the member was fenced and has lost its partitions; join again' },
};

/** Converts a coordinator's rejection. The coordinator's own message is kept if it sent one. */
export function groupFailure(rejection: {
  readonly error: GroupError | ErrorName;
  readonly message?: string | undefined;
}): Required<Pick<Failure, 'error' | 'message'>> {
  const known = Object.hasOwn(errors, rejection.error) ? (rejection.error as ErrorName) : undefined;
  const { error, message } = counterparts[rejection.error] ?? {
    error: known ?? 'internal',
    message: known === undefined ? `the group coordinator responded with ${rejection.error}` : errors[known].text,
  };
  return { error, message: rejection.message ?? message };
}
