import type { Failure } from '../../model/errors.js';
import type { SecurityTableName } from '../../model/security/tables.js';
import type { Image } from '../metadata/image.js';
import { type SecurityEntrySet, securityVersion } from '../metadata/records/security-entry-set.js';

/** Returns an error if a node of the cluster could not read security records. Every command that writes one checks this. */
export function checkMetadataSupportsSecurity({ metadataVersion }: Image): Failure | undefined {
  if (metadataVersion >= securityVersion) return undefined;
  const message = `security needs metadata version ${securityVersion}, but the cluster uses ${metadataVersion}; upgrade every node`;
  return { error: 'unsupported-version', message };
}

/** The record that sets an entry, or deletes it if `value` is undefined. Both strings must be well-formed Unicode. */
export function securityEntry(table: SecurityTableName, key: string, value: string | undefined): SecurityEntrySet {
  return { type: 'security-entry-set', table, key, value };
}
