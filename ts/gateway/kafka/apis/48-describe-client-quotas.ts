import { failed, ok, type Result } from '@millrace/common/result';
import type { Decoded } from '@millrace/protocol/kafka/field';
import { describeClientQuotas } from '@millrace/protocol/kafka/schema/48-describe-client-quotas';
import { canonicalHost } from '@millrace/protocol/security/host';
import { entityFields, type QuotaEntity } from '@millrace/protocol/security/quotas';
import { apiHandler } from './handler.js';
import { type Outcome, outcomeOf, rejected, succeeded } from './outcome.js';

type Request = Decoded<typeof describeClientQuotas.request.fields>;
type EntityField = keyof QuotaEntity;

const entityTypes = { user: 'user', clientId: 'client-id', ip: 'ip' } as const;
const matchTypes = { exact: 0, default: 1, any: 2 } as const;

export function fieldOfEntityType(entityType: string): EntityField | undefined {
  return entityFields.find((field) => entityTypes[field] === entityType);
}

export const describeClientQuotasHandler = apiHandler(describeClientQuotas, ({ operations, access }, request, respond) => {
  const filter = filterOf(request);
  if (!filter.ok) return respond({ ...filter.error, entries: null });
  const listed = operations.quotas.list(access);
  if (!listed.ok) return respond({ ...outcomeOf(listed.error), entries: null });
  const entries = listed.value
    .filter(({ entity }) => filter.value(entity))
    .map(({ entity, values }) => ({
      entity: entityFields.flatMap((field) =>
        entity[field] === undefined ? [] : [{ entityType: entityTypes[field], entityName: entity[field] }],
      ),
      values: Object.entries(values).map(([key, value]) => ({ key, value })),
    }));
  respond({ ...succeeded, entries });
});

function filterOf({ components, strict }: Request): Result<(entity: QuotaEntity) => boolean, Outcome> {
  /** `undefined` matches any name, and also the default. */
  const wanted = new Map<EntityField, string | null | undefined>();
  for (const { entityType, matchType, match } of components) {
    const field = fieldOfEntityType(entityType);
    if (entityType === '') return invalid('The entity type must not be empty.');
    if (field === undefined)
      return failed(rejected('UNSUPPORTED_VERSION', `Unsupported entity type ${entityType.slice(0, 100)}`));
    if (wanted.has(field)) return invalid(`Entity type ${entityType} cannot appear more than once in the filter.`);
    if (matchType < matchTypes.exact || matchType > matchTypes.any) return invalid(`Unknown match type ${matchType}`);
    if ((matchType === matchTypes.exact) === (match === null))
      return invalid('An exact match needs a name, and no other may have one.');
    const name = field === 'ip' && match !== null ? (canonicalHost(match) ?? match) : match;
    wanted.set(field, matchType === matchTypes.any ? undefined : name);
  }
  if (wanted.has('ip') && wanted.size > 1) return invalid('A filter cannot combine an IP address with a user or client id.');
  const matches = (field: EntityField, name: string | null | undefined) =>
    wanted.has(field) ? name !== undefined && [undefined, name].includes(wanted.get(field)) : !strict || name === undefined;
  return ok((entity) => entityFields.every((field) => matches(field, entity[field])));
}

function invalid(message: string) {
  return failed(rejected('INVALID_REQUEST', message));
}
