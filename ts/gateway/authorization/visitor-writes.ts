// Checks the writes of a visitor. The rules about records are in native/src/protocol/records/visitor.rs. This code sets their
// limits, names the author, words the errors, and verifies producer IDs.
//
// A batch with another client's producer ID could fence that producer, or use up its sequence numbers so that its next batches
// are dropped as duplicates. A visitor therefore gets producer IDs that only it can use:
//
//   bit 52        always 1, so that the ID cannot collide with an ordinary producer ID, and a full partition forgets it first
//   bits 28..51   an HMAC of the owner, which every node can verify without any state, and by which a partition limits each owner
//   bits 0..27    the low bits of an ordinary producer ID, which tell the owner's producers apart
//
// The owner is the token's subject, or else the token itself. After such a token is renewed, the SDK asks for a new ID. Java's
// producer never does, so on the Kafka port the owner is the token's *scope*, its list of permissions, which a renewal keeps.
//
// A *visitor* is the holder of a limited token, typically a web page. The node does not trust its records. The *author* headers,
// which the node adds to each record, say which visitor wrote it.

import { createHmac } from 'node:crypto';
import { failed, ok, type Result } from '@millrace/common/result';
import type { Failure } from '@millrace/protocol/errors';
import { type ByteString, byteString, filterLimits, hasKey } from '@millrace/protocol/record-filter';
import { BatchHeader } from '@millrace/protocol/records/header';
import { authorHeadersOf } from '@millrace/protocol/security/author';
import type { Principal } from '@millrace/protocol/security/principal';
import { defaultVisitorLimits } from '@millrace/protocol/security/visitor';
import type { ClusterCommands } from '../../cluster/node/admin-commands.js';
import type { ClusterView, RecordProcessor, SystemClock, TopicRoute, VisitorRefusal, VisitorRules } from '../../model/ports.js';
import { secretNames } from '../../model/security/users.js';
import type { QuotaEnforcer } from '../quotas/quota-enforcer.js';
import type { TokenBucket } from '../quotas/token-bucket.js';
import type { ConnectionGrants } from '../sockets/fast-path-grants.js';
import type { Access } from './access.js';

interface Ports {
  readonly commands: Pick<ClusterCommands, 'allocateProducer' | 'createTokenKey'>;
  readonly routing: { readonly view: Pick<ClusterView, 'security'> };
  readonly quotaEnforcer: Pick<QuotaEnforcer, 'recordsBucketOf'>;
  readonly produce: { readonly recordWork: RecordProcessor; readonly clock: SystemClock };
}

/**
 * Producer IDs are signed with the cluster's secret for Kafka Connect (`voucherKey`). Unlike the key for tokens it is never
 * replaced, so the IDs stay valid.
 */
const secretOf = ({ routing }: Ports) => routing.view.security.tables.secrets.get(secretNames.voucherKey);

const secretIsMissing: Failure = {
  error: 'overloaded',
  message: 'the key that signs producer IDs has not reached this node yet',
};
const foreignProducer: Failure = {
  error: 'unknown-producer',
  message: 'a visitor can use only the producer IDs that were allocated for its subject, or for its token if that has none',
};

/**
 * Readers that filter records fail on a larger one. A visitor could otherwise end other clients' subscriptions by writing it.
 */
const { recordSizeMax } = filterLimits;
const headersMax = 64;
/**
 * Native code can accept a visitor's later batches by itself, for a number of records that is charged to the visitor's rate limit
 * in advance. That number is `durationMs` of the rate. It is granted only if `keptFraction` of the token bucket remains.
 */
const prepaid = { durationMs: 500, keptFraction: 0.5 };

const sign = (secret: string, text: string) =>
  createHmac('sha256', Buffer.from(secret, 'base64')).update(text).digest().readUInt32BE();

function signedId(secret: string, { name, subject, tokenId, scope }: Principal, id: number): number {
  const owner = JSON.stringify([name, subject, subject ?? tokenId ?? scope]);
  return 2 ** 52 + (sign(secret, `producers of ${owner}`) >>> 8) * 2 ** 28 + (id % 2 ** 28);
}

/** The owner of the IDs that are allocated on the Kafka port. */
export const kafkaOwnerOf = (principal: Principal): Principal => ({ ...principal, tokenId: undefined });

/** Allocates the ID of an idempotent producer without a transactional ID. */
export async function allocateProducerFor(ports: Ports, principal: Principal): ReturnType<ClusterCommands['allocateProducer']> {
  const allocated = await ports.commands.allocateProducer();
  if (!allocated.ok || principal.visitor === undefined) return allocated;
  const producer = allocated.value;
  const created = secretOf(ports) === undefined ? await ports.commands.createTokenKey(false) : undefined;
  if (created?.ok === false) return created;
  const secret = secretOf(ports);
  return secret === undefined
    ? failed(secretIsMissing)
    : ok({ ...producer, producerId: signedId(secret, principal, producer.producerId) });
}

/** Returns the batch to store in place of a visitor's. */
export type VisitorCheck = (batch: Uint8Array, topic: TopicRoute, partition: number) => Result<Uint8Array, Failure>;

/**
 * Every path that `actions.produceKeys` has allowed must apply this to its batches. `undefined` unless the client is a visitor.
 * Once a batch has passed, native code checks the connection's later ones by itself. With `'rest'`, the producer IDs are the
 * node's own.
 */
export function visitorCheckOf(ports: Ports, access: Access, source: ConnectionGrants | 'rest'): VisitorCheck | undefined {
  const { principal } = access.requester;
  if (principal.visitor === undefined) return undefined;
  const { recordWork, clock } = ports.produce;
  const batchSizeMax = principal.visitor.maxBatchSize ?? defaultVisitorLimits.maxBatchSize;
  const authorHeaders = authorHeadersOf(principal);
  return (batch, topic, partition) => {
    const rules = { ...access.writableKeys(topic.name), batchSizeMax, recordSizeMax, headersMax, authorHeaders };
    const rebuilt = recordWork.rebuildForVisitor(batch, rules, partition, topic.partitions.length, clock.rawWallMs());
    if (!rebuilt.ok) {
      const { index } = rebuilt.error;
      return failed({ ...failureOf(rebuilt.error, rules, access, topic), ...(index !== undefined && { recordIndex: index }) });
    }
    const header = BatchHeader.parse(rebuilt.value);
    if (!header.ok) return failed({ error: 'invalid-batch' });
    const { isTransactional, hasProducer, producerId, recordsCount } = header.value;
    const records = ports.quotaEnforcer.recordsBucketOf(principal);
    const failure =
      (source === 'rest' ? undefined : checkProducer(ports, access, header.value)) ?? chargeRecords(records, recordsCount);
    if (failure !== undefined) return failed(failure);
    // The producer ID of a transactional batch has not been verified yet.
    if (source === 'rest' || isTransactional) return rebuilt;
    const prepaidCount = records.tokensOf(prepaid.durationMs);
    if (records.tryTake(prepaidCount, prepaid.keptFraction))
      source.offerVisitor(principal, topic, rules, hasProducer ? Number(producerId) : undefined, prepaidCount);
    return rebuilt;
  };
}

/**
 * A batch is accepted whenever the bucket is not overdrawn, even if it then is. If a large batch had to wait for enough tokens,
 * a stream of small ones could keep it out forever.
 */
function chargeRecords(records: TokenBucket, count: number): Failure | undefined {
  const advice = 'or raise limits.producerRecordRate in its token or rule set';
  if (count > records.capacity)
    return {
      error: 'batch-too-large',
      message: `this visitor's batches may have at most ${records.capacity} records; send fewer, ${advice}`,
    };
  if (records.debtMs > 0)
    return {
      error: 'quota-exceeded',
      message: `this visitor may write ${records.tokensOf(1000)} records a second; retry later, ${advice}`,
    };
  records.charge(count);
  return undefined;
}

function failureOf(
  { reason, detail, index, key }: VisitorRefusal,
  rules: VisitorRules,
  access: Access,
  topic: TopicRoute,
): Failure {
  switch (reason) {
    case 'compressed':
      return {
        error: 'unsupported-compression',
        message: "a visitor's batch must not be compressed; turn the producer's compression off",
      };
    case 'corrupt':
    case 'malformed':
      return {
        error: reason === 'corrupt' ? 'corrupt-batch' : 'invalid-batch',
        message: `the records cannot be read: ${detail}`,
      };
    case 'too-large': {
      const ofBatch = `this visitor's batches may have at most ${rules.batchSizeMax} bytes; send less at once, or raise limits.maxBatchSize in its token`;
      return {
        error: 'batch-too-large',
        message: index === undefined ? ofBatch : `a visitor's record may have at most ${recordSizeMax} bytes`,
      };
    }
    case 'key':
      return access.denyKey('write', topic.name, (key ?? null) as ByteString | null);
    case 'key-size':
      return { error: 'invalid-batch', message: `a visitor's key may have at most ${filterLimits.keySizeMax} bytes` };
    case 'headers':
      return {
        error: 'invalid-batch',
        message: `a visitor's record may have at most ${headersMax} headers, whose names must be UTF-8`,
      };
    case 'partition': {
      const message = `a visitor's record must go to the partition of its key, which is its murmur2 hash modulo ${topic.partitions.length}; name no partition, and use that partitioner`;
      return { error: 'invalid-partitions', message };
    }
  }
}

/**
 * Checks that the batch's producer ID belongs to this visitor. A transactional batch is exempt, because its coordinator
 * verifies the ID. That does not happen for an ID above 2^53 - 1, so such a batch is checked here too.
 */
function checkProducer(ports: Ports, { requester }: Access, header: BatchHeader): Failure | undefined {
  if (!header.hasProducer || (header.isTransactional && header.producerId <= Number.MAX_SAFE_INTEGER)) return undefined;
  const secret = secretOf(ports);
  // An unsigned ID is never the visitor's. Its producer must ask for a new one, which also creates the key.
  if (secret === undefined) return header.producerId < 2 ** 52 ? foreignProducer : secretIsMissing;
  const { principal } = requester;
  const id = Number(header.producerId);
  const isOwn = id === signedId(secret, principal, id) || id === signedId(secret, kafkaOwnerOf(principal), id);
  return isOwn ? undefined : foreignProducer;
}

/** Denies a whole REST request, before any of its batches is stored, if one record has a key that the token does not allow. */
export function checkRecordKeys(
  access: Access,
  topic: string,
  records: readonly { readonly record: { readonly key?: Uint8Array | null | undefined } }[],
): Failure | undefined {
  const allowed = access.writableKeys(topic);
  if (allowed === undefined) return undefined;
  const outside = records.map(({ record: { key } }) => (key ? byteString(key) : null)).find((key) => !hasKey(allowed, key));
  return outside === undefined ? undefined : access.denyKey('write', topic, outside);
}
