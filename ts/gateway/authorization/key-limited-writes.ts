// Checks the writes of a token that is limited to some keys of a topic.
//
// Checking the keys does not suffice. A batch with another client's producer ID could fence that producer, or use up its sequence
// numbers so that its next batches are dropped as duplicates. Such a token therefore gets producer IDs that only it can use:
//
//   bit 52        always 1, so that the ID cannot collide with an ordinary producer ID
//   bits 32..51   an HMAC of the low bits and the token's holder, which every node can verify without any state
//   bits 0..31    the low bits of an ordinary producer ID, which make it unique

import { createHmac } from 'node:crypto';
import { failed, ok } from '@millrace/common/result';
import type { Failure } from '@millrace/protocol/errors';
import { type ByteString, byteString, filterLimits, hasKey } from '@millrace/protocol/record-filter';
import type { BatchHeader } from '@millrace/protocol/records/header';
import { isKeyLimited, type Principal } from '@millrace/protocol/security/principal';
import type { ClusterCommands } from '../../cluster/node/admin-commands.js';
import type { ClusterView, KeyLimit, RecordProcessor } from '../../model/ports.js';
import { secretNames } from '../../model/security/users.js';
import type { ConnectionGrants } from '../sockets/fast-path-grants.js';
import type { Access } from './access.js';

interface Ports {
  readonly commands: Pick<ClusterCommands, 'allocateProducer' | 'createTokenKey'>;
  readonly routing: { readonly view: Pick<ClusterView, 'security' | 'topic'> };
  readonly produce: { readonly recordWork: RecordProcessor };
}

/** The voucher key signs producer IDs, because it is never replaced, so the IDs stay valid. */
const secretOf = ({ routing }: Ports) => routing.view.security.tables.secrets.get(secretNames.voucherKey);

const secretIsMissing: Failure = {
  error: 'overloaded',
  message: 'the key that signs producer IDs has not reached this node yet',
};
const foreignProducer: Failure = {
  error: 'unknown-producer',
  message: 'a token that is limited to keys can use only the producer IDs that were allocated for its subject',
};

/** Such a record would end every table and filtered subscription that selects it, including those of the backend. */
const recordTooLarge: Failure = {
  error: 'batch-too-large',
  message: `a token that is limited to keys may write records of at most ${filterLimits.recordSizeMax} bytes, uncompressed`,
};

function signedId(secret: string, { name, subject, scope }: Principal, id: number): number {
  const low = id % 2 ** 32;
  const hmac = createHmac('sha256', Buffer.from(secret, 'base64')).update(
    `producer ${low} ${JSON.stringify([name, subject ?? scope])}`,
  );
  return 2 ** 52 + (hmac.digest().readUInt32BE() >>> 12) * 2 ** 32 + low;
}

/** Allocates the ID of an idempotent producer without a transactional ID. */
export async function allocateProducerFor(ports: Ports, principal: Principal): ReturnType<ClusterCommands['allocateProducer']> {
  const allocated = await ports.commands.allocateProducer();
  if (!allocated.ok || !principal.scope?.some((entry) => entry.operation === 'write' && isKeyLimited(entry))) return allocated;
  const created = secretOf(ports) === undefined ? await ports.commands.createTokenKey(false) : undefined;
  if (created?.ok === false) return created;
  const secret = secretOf(ports);
  if (secret === undefined) return failed(secretIsMissing);
  return ok({ ...allocated.value, producerId: signedId(secret, principal, allocated.value.producerId) });
}

/**
 * Every path that `actions.produceKeys` has allowed must apply this to its batches. `undefined` if any key may be written.
 * Once a batch has passed, the fast path checks the connection's later ones.
 */
export function keyCheckOf(ports: Ports, access: Access, topic: string, grants: ConnectionGrants): KeyCheck | undefined {
  const allowed = access.writableKeys(topic);
  if (allowed === undefined) return undefined;
  const limit = { ...allowed, recordSizeMax: filterLimits.recordSizeMax };
  return (header, batch) => {
    const failure = checkKeys(ports, access, topic, limit, batch) ?? checkProducer(ports, access, header);
    const route = ports.routing.view.topic(topic);
    // The producer ID of a transactional batch has not been verified yet.
    if (failure === undefined && route !== undefined && !header.isTransactional)
      grants.offerKeys(access.requester.principal, route, limit, header.hasProducer ? Number(header.producerId) : undefined);
    return failure;
  };
}

function checkKeys({ produce }: Ports, access: Access, topic: string, limit: KeyLimit, batch: Uint8Array): Failure | undefined {
  const found = produce.recordWork.findForbidden(batch, limit);
  if (!found.ok) return { error: 'invalid-batch', message: `the records cannot be read: ${found.error.message}` };
  const [record] = found.value;
  if (record === undefined) return undefined;
  const key = (record.key ?? null) as ByteString | null;
  return {
    ...(record.violation === 'too-large' ? recordTooLarge : access.denyKey('write', topic, key)),
    recordIndex: record.index,
  };
}

/** The coordinator verifies that a transactional batch has the producer ID of the request's transactional ID. */
function checkProducer(ports: Ports, { requester }: Access, header: BatchHeader): Failure | undefined {
  if (!header.hasProducer || header.isTransactional) return undefined;
  const secret = secretOf(ports);
  if (secret === undefined) return secretIsMissing;
  return BigInt(signedId(secret, requester.principal, Number(header.producerId))) === header.producerId
    ? undefined
    : foreignProducer;
}

/** Like `keyCheckOf`, for the records of a REST request, whose batches the node builds. */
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

/** Returns an error unless the client may write every record of a batch. */
export type KeyCheck = (header: BatchHeader, batch: Uint8Array) => Failure | undefined;
