// The controller command behind Kafka's AlterClientQuotas. An *entity* is what a quota applies to, such as a user or a client ID.
// This file only stores the quotas in the cluster's metadata. The gateways enforce them.

import { failed, ok } from '@millrace/common/result';
import { type QuotaChange, quotaChangeProblem, quotaKey, quotaLimits } from '@millrace/protocol/security/quotas';
import { anyObject, array, object } from '../../rpc/schema.js';
import type { Image } from '../metadata/image.js';
import { once } from './command.js';
import { type Decision, securityEntry } from './decision.js';

const { entitiesMax, changesMax } = quotaLimits;

/**
 * The quotas of one entity as the metadata stores them: a JSON object such as `{"producer_byte_rate":1048576}`. `undefined` means
 * that the entity has no entry.
 */
type StoredQuotas = string | undefined;

export const quotaCommands = { alterQuotas: once(object({ changes: array<QuotaChange>(anyObject) }), alterQuotas) };

/** Applies all of the changes, in order, or none. An entity is deleted with its last quota. */
function alterQuotas(image: Image, { changes }: { readonly changes: readonly QuotaChange[] }): Decision<undefined> {
  const problem =
    changes.length > changesMax
      ? `a request may change the quotas of at most ${changesMax} entities`
      : changes.map(quotaChangeProblem).find((each) => each !== undefined);
  if (problem !== undefined) return failed({ error: 'invalid-request', message: problem });
  const table = image.security.quotas;
  const updated = new Map<string, StoredQuotas>();
  for (const { entity, values } of changes) {
    const key = quotaKey(entity);
    // A request may name an entity twice, and the second change builds on the first.
    const current = updated.has(key) ? updated.get(key) : table.get(key);
    updated.set(key, applyChange(current, values));
  }
  const differences = [...updated].filter(([key, quotas]) => table.get(key) !== quotas);
  const addedCount = differences.filter(([key]) => !table.has(key)).length;
  const deletedCount = differences.filter(([, quotas]) => quotas === undefined).length;
  if (table.size + addedCount - deletedCount > entitiesMax) {
    const message = `at most ${entitiesMax} entities may have quotas; remove some, or use the default user or client id`;
    return failed({ error: 'policy-violation', message });
  }
  return ok({ records: differences.map(([key, quotas]) => securityEntry('quotas', key, quotas)), response: undefined });
}

/** In `values`, a number sets a quota and `null` removes it. Quotas that it does not name stay as they are. */
function applyChange(current: StoredQuotas, values: QuotaChange['values']): StoredQuotas {
  const kept = Object.entries({ ...JSON.parse(current ?? '{}'), ...values }).filter(([, value]) => value !== null);
  return kept.length === 0 ? undefined : JSON.stringify(Object.fromEntries(kept));
}
