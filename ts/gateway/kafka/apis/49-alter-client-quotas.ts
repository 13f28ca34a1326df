import { failed, ok, type Result } from '@millrace/common/result';
import type { Failure } from '@millrace/protocol/errors';
import type { Decoded } from '@millrace/protocol/kafka/field';
import { alterClientQuotas } from '@millrace/protocol/kafka/schema/49-alter-client-quotas';
import type { QuotaChange, QuotaEntity } from '@millrace/protocol/security/quotas';
import { fieldOfEntityType } from './48-describe-client-quotas.js';
import { apiHandler } from './handler.js';
import { outcomeOf, succeeded } from './outcome.js';

type Entry = Decoded<typeof alterClientQuotas.request.fields>['entries'][number];

export const alterClientQuotasHandler = apiHandler(alterClientQuotas, ({ operations, access }, request, respond) => {
  const { entries, validateOnly } = request;
  const parsed = entries.map(changeOf);
  const changes = parsed.flatMap((change) => (change.ok ? [change.value] : []));
  return operations.quotas.alter(access, changes, validateOnly).then((results) => {
    let next = 0;
    const failures = parsed.map((change) => (change.ok ? results[next++] : change.error));
    const outcomes = failures.map((failure) => (failure === undefined ? succeeded : outcomeOf(failure)));
    respond({ entries: entries.map(({ entity }, index) => ({ entity, ...(outcomes[index] ?? succeeded) })) });
  });
});

function changeOf({ entity: parts, ops }: Entry): Result<QuotaChange, Failure> {
  const entity: { -readonly [Field in keyof QuotaEntity]: QuotaEntity[Field] } = {};
  for (const { entityType, entityName } of parts) {
    const field = fieldOfEntityType(entityType);
    if (field === undefined) return invalid(`Unhandled client quota entity type: ${entityType}`);
    if (field in entity) return invalid(`Invalid client quota entity: ${entityType} appears twice`);
    entity[field] = entityName;
  }
  const values = Object.fromEntries(ops.map(({ key, value, remove }) => [key, remove ? null : value]));
  return Object.keys(values).length < ops.length ? invalid('Duplicate quota key') : ok({ entity, values });
}

function invalid(message: string) {
  return failed<Failure>({ error: 'invalid-request', message });
}
