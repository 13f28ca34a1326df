import type { QuotaChange, QuotaEntry } from '../security/quotas.js';
import type { Quotas } from './generated/messages.js';
import type { Draft } from './messages.js';

type WireChange = QuotaChange & Pick<QuotaEntry, 'isNodeDefault'>;

const wireName = (name: string | null | undefined) => (name === null ? '' : name);

export function wireQuotas({ entity: { user, clientId, ip }, values, isNodeDefault }: WireChange): Draft<Quotas> {
  const named = Object.entries(values).map(([name, value]) => ({ name, value: String(value ?? '') }));
  return { user: wireName(user), clientId: wireName(clientId), ip: wireName(ip), values: named, isNodeDefault };
}

export function quotasOfWire({ user, clientId, ip, values, isNodeDefault }: Quotas): WireChange {
  const names = Object.entries({ user, clientId, ip }).filter(([, name]) => typeof name === 'string');
  return {
    entity: Object.fromEntries(names.map(([field, name]) => [field, name || null])),
    values: Object.fromEntries(values.map(({ name, value }) => [name, value === '' ? null : Number(value)])),
    ...(isNodeDefault && { isNodeDefault }),
  };
}
