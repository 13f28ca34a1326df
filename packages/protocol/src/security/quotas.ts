// Client quotas as Kafka defines them, and their entries in the `quotas` table. An entry's key is the JSON of its entity, and its
// value is the JSON of its quotas.

import { isObject } from '@millrace/common/json';
import { canonicalHost } from './host.js';

/** The clients that quotas apply to. An absent field does not matter, and `null` is Kafka's default entity. */
export interface QuotaEntity {
  /** A principal's name without `User:`. */
  readonly user?: string | null | undefined;
  readonly clientId?: string | null | undefined;
  /** Cannot be combined with the other fields. */
  readonly ip?: string | null | undefined;
}

export const entityFields = ['user', 'clientId', 'ip'] as const;

/** The name of each field in Kafka's protocol. */
export const entityTypes = { user: 'user', clientId: 'client-id', ip: 'ip' } as const;

export function fieldOfEntityType(entityType: string): keyof QuotaEntity | undefined {
  return entityFields.find((field) => entityTypes[field] === entityType);
}

/** `max_connections` is Millrace's own. The others are Kafka's. */
const clientQuotaNames = ['producer_byte_rate', 'consumer_byte_rate', 'request_percentage', 'max_connections'] as const;
export const quotaNames = [...clientQuotaNames, 'connection_creation_rate'] as const;
export type QuotaName = (typeof quotaNames)[number];
export type QuotaValues = Readonly<Partial<Record<QuotaName, number>>>;

export interface QuotaEntry {
  readonly entity: QuotaEntity;
  readonly values: QuotaValues;
  /** Marks the `quota.default` settings of the node that responds, which `setQuotas` cannot remove. */
  readonly isNodeDefault?: boolean | undefined;
}

/** A node's `quota.default` settings. */
export type DefaultQuotas = Readonly<Record<'request_percentage' | 'max_connections', number | undefined>>;

export interface QuotaChange {
  readonly entity: QuotaEntity;
  /** `null` removes a quota. Quotas that are not named stay as they are. */
  readonly values: Readonly<Record<string, number | null>>;
}

export const quotaLimits = { entitiesMax: 10_000, changesMax: 1_000, nameLengthMax: 255 } as const;

/** The key of a valid entity. */
export function quotaKey({ user, clientId, ip }: QuotaEntity): string {
  return JSON.stringify({ user, clientId, ip: ip && (canonicalHost(ip) ?? ip) });
}

export function quotaEntryOf([key, value]: readonly [string, string]): QuotaEntry {
  return { entity: JSON.parse(key), values: JSON.parse(value) };
}

/** Validates a change down to the types of its fields, because it may have come as JSON. */
export function quotaChangeProblem({ entity, values }: QuotaChange): string | undefined {
  const problem = entityProblem(entity);
  if (problem !== undefined) return problem;
  if (!isObject(values)) return 'The quota values must be an object';
  const known: readonly string[] = entity.ip === undefined ? clientQuotaNames : ['connection_creation_rate'];
  for (const [name, value] of Object.entries(values)) {
    if (value === null) continue;
    if (!known.includes(name)) return `Invalid configuration key ${name.slice(0, 100)}; this entity can have ${known.join(', ')}`;
    if (typeof value !== 'number' || !(value > 0)) return `Quota ${name} must be greater than 0`;
    if (value > 2 ** 63) return `Proposed value for ${name} is too large`;
    if (name !== 'request_percentage' && !Number.isInteger(value)) return `${name} cannot be a fractional value.`;
  }
  return undefined;
}

function entityProblem(entity: QuotaEntity): string | undefined {
  if (!isObject(entity as unknown) || Object.keys(entity).some((field) => !(entityFields as readonly string[]).includes(field)))
    return `A quota entity must be an object with some of the fields ${entityFields.join(', ')}`;
  const fields = entityFields.filter((field) => entity[field] !== undefined);
  if (fields.length === 0) return 'Invalid empty client quota entity';
  for (const field of fields) {
    const name = entity[field];
    if (name !== null && (typeof name !== 'string' || name === '' || name.length > quotaLimits.nameLengthMax))
      return `The ${field} of a quota entity must have 1 to ${quotaLimits.nameLengthMax} characters`;
  }
  if (entity.ip === undefined) return undefined;
  if (fields.length > 1) return 'Invalid quota entity combination: an IP address cannot be combined with a user or client id';
  return entity.ip !== null && canonicalHost(entity.ip) === undefined ? `${entity.ip} is not a valid IP address` : undefined;
}

export interface AppliedQuota {
  readonly value: number;
  /** The clients that share it: those with the same value in each field that is present. */
  readonly group: QuotaEntity;
  readonly isNodeDefault?: boolean | undefined;
}

export type AppliedQuotas = Partial<Record<QuotaName, AppliedQuota>>;

/**
 * Finds the quotas of a client. Each comes from the most specific entity that has it, in Kafka's order: the user, then the
 * default user, then no user, and within each of these the client id, then the default client id, then none.
 */
export function quotasOfClient(table: ReadonlyMap<string, string>, user: string, clientId: string): AppliedQuotas {
  if (table.size === 0) return {};
  const entities = [user, null, undefined].flatMap((each) =>
    [clientId, null, undefined].map((id) => ({ user: each, clientId: id })),
  );
  return firstOfEach(table, entities, { user, clientId });
}

export function quotasOfAddress(table: ReadonlyMap<string, string>, ip: string): AppliedQuotas {
  return table.size === 0 ? {} : firstOfEach(table, [{ ip }, { ip: null }], { ip });
}

function firstOfEach(table: ReadonlyMap<string, string>, entities: readonly QuotaEntity[], client: QuotaEntity): AppliedQuotas {
  const applied: AppliedQuotas = {};
  for (const entity of entities) {
    const text = table.get(quotaKey(entity));
    if (text === undefined) continue;
    const group = Object.fromEntries(
      entityFields.flatMap((field) => (entity[field] === undefined ? [] : [[field, client[field]]])),
    );
    for (const [name, value] of Object.entries<number>(JSON.parse(text))) applied[name as QuotaName] ??= { value, group };
  }
  return applied;
}
