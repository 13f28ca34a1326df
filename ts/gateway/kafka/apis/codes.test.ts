import { expect, test } from 'vitest';
import { type ErrorName, errors } from '../../../model/errors.js';
import { kafkaErrors } from '../../../wire/kafka/error-codes.js';
import { codeOf, messageOf } from './handler.js';
import { outcomeOf } from './outcome.js';

/** The Kafka error that tools expect for each Millrace error. */
const expected: Readonly<Record<ErrorName, keyof typeof kafkaErrors>> = {
  malformed: 'INVALID_REQUEST',
  'unsupported-version': 'UNSUPPORTED_VERSION',
  'unexpected-message': 'INVALID_REQUEST',
  'limit-exceeded': 'INVALID_REQUEST',
  idle: 'NETWORK_EXCEPTION',
  'shutting-down': 'NETWORK_EXCEPTION',
  'invalid-request': 'INVALID_REQUEST',
  'timed-out': 'REQUEST_TIMED_OUT',
  internal: 'UNKNOWN_SERVER_ERROR',
  overloaded: 'THROTTLING_QUOTA_EXCEEDED',
  'unknown-topic': 'UNKNOWN_TOPIC_OR_PARTITION',
  'unknown-partition': 'UNKNOWN_TOPIC_OR_PARTITION',
  'topic-exists': 'TOPIC_ALREADY_EXISTS',
  'invalid-topic': 'INVALID_TOPIC_EXCEPTION',
  'invalid-config': 'INVALID_CONFIG',
  'invalid-partitions': 'INVALID_PARTITIONS',
  'invalid-replication-factor': 'INVALID_REPLICATION_FACTOR',
  'stale-topic-id': 'UNKNOWN_TOPIC_ID',
  'not-leader': 'NOT_LEADER_OR_FOLLOWER',
  'deletion-incomplete': 'KAFKA_STORAGE_ERROR',
  'invalid-assignment': 'INVALID_REPLICA_ASSIGNMENT',
  'policy-violation': 'POLICY_VIOLATION',
  'corrupt-batch': 'CORRUPT_MESSAGE',
  'batch-too-large': 'MESSAGE_TOO_LARGE',
  'invalid-timestamp': 'INVALID_TIMESTAMP',
  'out-of-order-sequence': 'OUT_OF_ORDER_SEQUENCE_NUMBER',
  'unknown-producer': 'UNKNOWN_PRODUCER_ID',
  'producer-fenced': 'INVALID_PRODUCER_EPOCH',
  'duplicate-sequence': 'DUPLICATE_SEQUENCE_NUMBER',
  'invalid-batch': 'INVALID_RECORD',
  'unsupported-compression': 'UNSUPPORTED_COMPRESSION_TYPE',
  'no-transaction': 'INVALID_TXN_STATE',
  'not-enough-replicas': 'NOT_ENOUGH_REPLICAS',
  'no-controller': 'REQUEST_TIMED_OUT',
  'leader-not-available': 'LEADER_NOT_AVAILABLE',
  'leader-changed': 'NOT_LEADER_OR_FOLLOWER',
  'offset-not-available': 'OFFSET_NOT_AVAILABLE',
  'election-not-needed': 'ELECTION_NOT_NEEDED',
  'preferred-leader-not-available': 'PREFERRED_LEADER_NOT_AVAILABLE',
  'eligible-leaders-not-available': 'ELIGIBLE_LEADERS_NOT_AVAILABLE',
  'no-reassignment-in-progress': 'NO_REASSIGNMENT_IN_PROGRESS',
  'not-enough-replicas-after-append': 'NOT_ENOUGH_REPLICAS_AFTER_APPEND',
  'transaction-coordinator-fenced': 'TRANSACTION_COORDINATOR_FENCED',
  'offset-conflict': 'INVALID_REQUEST',
  'read-only-topic': 'POLICY_VIOLATION',
  'storage-failed': 'KAFKA_STORAGE_ERROR',
  'disk-full': 'KAFKA_STORAGE_ERROR',
  'offset-out-of-range': 'OFFSET_OUT_OF_RANGE',
  'corrupt-log': 'CORRUPT_MESSAGE',
  'durability-unavailable': 'INVALID_RECORD',
  unconfirmed: 'KAFKA_STORAGE_ERROR',
  'coordinator-not-available': 'COORDINATOR_NOT_AVAILABLE',
  'not-coordinator': 'NOT_COORDINATOR',
  'coordinator-load-in-progress': 'COORDINATOR_LOAD_IN_PROGRESS',
  'concurrent-transactions': 'CONCURRENT_TRANSACTIONS',
  'invalid-producer-id-mapping': 'INVALID_PRODUCER_ID_MAPPING',
  'invalid-transaction-timeout': 'INVALID_TRANSACTION_TIMEOUT',
  'transactional-id-not-found': 'TRANSACTIONAL_ID_NOT_FOUND',
  'transaction-abortable': 'TRANSACTION_ABORTABLE',
  'unstable-offset-commit': 'UNSTABLE_OFFSET_COMMIT',
  'group-id-not-found': 'GROUP_ID_NOT_FOUND',
  'non-empty-group': 'NON_EMPTY_GROUP',
  'unknown-member-id': 'UNKNOWN_MEMBER_ID',
  'stale-member-epoch': 'STALE_MEMBER_EPOCH',
  'unreleased-instance-id': 'UNRELEASED_INSTANCE_ID',
  'fenced-instance-id': 'FENCED_INSTANCE_ID',
  'unsupported-assignor': 'UNSUPPORTED_ASSIGNOR',
  'invalid-regular-expression': 'INVALID_REGULAR_EXPRESSION',
  'group-max-size-reached': 'GROUP_MAX_SIZE_REACHED',
  'inconsistent-group-protocol': 'INCONSISTENT_GROUP_PROTOCOL',
  'invalid-record-state': 'INVALID_RECORD_STATE',
  'topic-authorization-failed': 'TOPIC_AUTHORIZATION_FAILED',
  'group-authorization-failed': 'GROUP_AUTHORIZATION_FAILED',
  'cluster-authorization-failed': 'CLUSTER_AUTHORIZATION_FAILED',
  'transactional-id-authorization-failed': 'TRANSACTIONAL_ID_AUTHORIZATION_FAILED',
  'security-disabled': 'SECURITY_DISABLED',
  'authentication-failed': 'SASL_AUTHENTICATION_FAILED',
  'session-ended': 'SASL_AUTHENTICATION_FAILED',
  'too-many-logins': 'SASL_AUTHENTICATION_FAILED',
  'remote-read-pending': 'OFFSET_NOT_AVAILABLE',
  'remote-storage-failed': 'KAFKA_STORAGE_ERROR',
  'quota-exceeded': 'THROTTLING_QUOTA_EXCEEDED',
  'unknown-mirror': 'RESOURCE_NOT_FOUND',
  'unknown-user': 'RESOURCE_NOT_FOUND',
  'user-exists': 'DUPLICATE_RESOURCE',
  'unacceptable-credential': 'UNACCEPTABLE_CREDENTIAL',
};

test.each(Object.entries(expected))('%s maps to %s', (error, name) => {
  expect(codeOf({ error: error as ErrorName })).toBe(kafkaErrors[name].code);
  expect(messageOf({ error: error as ErrorName })).toBe(errors[error as ErrorName].text);
});

test('a controller command that fails with not-leader maps to NOT_CONTROLLER', () => {
  const message = 'node 2 is asked';
  expect(outcomeOf({ error: 'not-leader', message })).toEqual({
    errorCode: kafkaErrors.NOT_CONTROLLER.code,
    errorMessage: message,
  });
  expect(outcomeOf({ error: 'topic-exists' })).toMatchObject({ errorCode: kafkaErrors.TOPIC_ALREADY_EXISTS.code });
});
