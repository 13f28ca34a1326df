import { type SecurityChange, securityTableNames } from '../../../model/security/tables.js';
import { BadField } from './fields.js';
import type { Kind } from './kind.js';

/** Sets or deletes an entry of a security table. Layout: table text · key text · has value u8 · value text, if it has one. */
export interface SecurityEntrySet extends SecurityChange {
  readonly type: 'security-entry-set';
}

export const securityEntrySet: Kind<SecurityEntrySet> = {
  kind: 18,
  encode({ table, key, value }, fields) {
    fields.text(table).text(key);
    if (value === undefined) fields.u8(0);
    else fields.u8(1).text(value);
  },
  decode(fields) {
    const name = fields.text();
    const table = securityTableNames.find((known) => known === name);
    if (table === undefined) throw new BadField('a security table is unknown');
    const key = fields.text();
    const hasValue = fields.u8();
    if (hasValue > 1) throw new BadField(`a flag has the value ${hasValue}`);
    return { type: 'security-entry-set', table, key, value: hasValue === 1 ? fields.text() : undefined };
  },
};
