import { AuthorizationError, ConnectionError, type MillraceError } from '@millrace/client';
import { isNotFound } from '@millrace/client/internal/registry/errors';

/** Suggested next steps for server errors whose message does not include one. */
const steps: Readonly<Record<string, string>> = {
  'topic-exists': 'inspect it with millrace topic describe, or change it with millrace topic alter',
  'invalid-replication-factor': 'list the available nodes with millrace cluster status',
  'offset-out-of-range': 'see the valid offsets with millrace topic describe, or use --from beginning or --from end',
  'storage-failed':
    "check the node's log for the cause, then restart the node; other data is still readable (use --partition N if only one partition of a topic is damaged)",
  'corrupt-log':
    'skip the damaged batch with --partition N --from OFFSET; to find the next offset, stop the node and run millrace log dump',
  'deletion-incomplete': "millrace_shard_orphaned_partitions in the node's /metrics shows whether the files still exist",
  'disk-full': 'free up disk space, or shorten retention: millrace topic alter NAME --config retention.ms=…',
  'timed-out': 'check whether it took effect with millrace topic describe or millrace cluster status before retrying',
  'non-empty-group': 'millrace group describe lists them',
  'authentication-failed': 'log in with --user and its password, or with --token-file',
  'unknown-user': 'see millrace user list',
  'user-exists': 'change its password with millrace user set-password',
  overloaded: "retry shortly; the node's /metrics shows which resource is exhausted",
};

/** Returns the error's message, followed by what to do next if that is known. */
export function withNextStep(error: MillraceError): string {
  const step = stepOf(error);
  // Messages that Kafka clients also receive end in a full stop, as Kafka's do.
  return step === undefined ? error.message : `${error.message.replace(/\.$/, '')}; ${step}`;
}

function stepOf(error: MillraceError): string | undefined {
  if (error instanceof ConnectionError) return 'check that the node is still running, and see its log for the cause';
  if (error instanceof AuthorizationError) return 'an administrator can see why with millrace acl explain';
  if (error.message.includes('the token has expired')) return 'millrace token create --user NAME issues one';
  if (isNotFound(error)) return 'see millrace schema list';
  return steps[error.code];
}
