import { failed, ok } from '../../model/result.js';
import { type QuotaChange, quotaChangeProblem, quotaKey, quotaLimits } from '../../model/security/quotas.js';
import type { Image } from '../metadata/image.js';
import type { Decision } from './decision.js';
import { securityEntry, securityVersionFailure } from './security-entries.js';

const { entitiesMax, changesMax } = quotaLimits;

/** Applies all of the changes, in order, or none. An entity is deleted with its last quota. */
export function alterQuotas(image: Image, { changes }: { readonly changes: readonly QuotaChange[] }): Decision<undefined> {
  const failure = securityVersionFailure(image);
  if (failure !== undefined) return failed(failure);
  const problem =
    changes.length > changesMax
      ? `a request may change the quotas of at most ${changesMax} entities`
      : changes.map(quotaChangeProblem).find((each) => each !== undefined);
  if (problem !== undefined) return failed({ error: 'invalid-request', message: problem });
  const table = image.security.quotas;
  const changed = new Map<string, string | undefined>();
  for (const { entity, values } of changes) {
    const key = quotaKey(entity);
    changed.set(key, merged(changed.has(key) ? changed.get(key) : table.get(key), values));
  }
  const entries = [...changed].filter(([key, value]) => table.get(key) !== value);
  const growth = entries.reduce((sum, [key, value]) => sum + Number(value !== undefined) - Number(table.has(key)), 0);
  if (table.size + growth > entitiesMax) {
    const message = `at most ${entitiesMax} entities may have quotas; remove some, or use the default user or client id`;
    return failed({ error: 'policy-violation', message });
  }
  return ok({ records: entries.map(([key, value]) => securityEntry('quotas', key, value)), response: undefined });
}

function merged(current: string | undefined, values: QuotaChange['values']): string | undefined {
  const kept = Object.entries({ ...JSON.parse(current ?? '{}'), ...values }).filter(([, value]) => value !== null);
  return kept.length === 0 ? undefined : JSON.stringify(Object.fromEntries(kept));
}
