import type { SecurityTableName } from '../../model/security/tables.js';
import type { SecurityEntrySet } from '../metadata/records/cluster.js';

/** The record that sets an entry, or deletes it if `value` is undefined. Both strings must be well-formed Unicode. */
export function securityEntry(table: SecurityTableName, key: string, value: string | undefined): SecurityEntrySet {
  return { type: 'security-entry-set', table, key, value };
}
