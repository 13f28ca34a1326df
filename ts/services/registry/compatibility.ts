// Applies a subject's compatibility level to a new schema, the candidate. BACKWARD requires that the candidate can read the data
// of the latest version, FORWARD the reverse, and FULL both. The TRANSITIVE levels check every version. Each format has its own
// rules for one such comparison (format.ts), and each comparison runs as a job of its own (work-queue.ts).

import { shortened } from '@millrace/protocol/schemas/source';
import { type Candidate, formats } from './candidate.js';
import type { Incompatibility } from './format.js';
import { schemaOf, sourceOf } from './queries.js';
import type { VersionRecord } from './records.js';
import { effectiveConfig } from './settings.js';
import type { RegistryState } from './state.js';
import type { RunJob } from './work-queue.js';

/** The versions that the subject's compatibility level compares a new schema with, newest first. */
export function versionsToCheck(state: RegistryState, subject: string): VersionRecord[] {
  const level = effectiveConfig(state, subject).compatibilityLevel;
  const versions = level === 'NONE' ? [] : state.versions(subject, 'live');
  return level.endsWith('_TRANSITIVE') ? versions.reverse() : versions.slice(-1);
}

/** Returns the reasons for the first of the versions that the candidate is incompatible with. */
export async function findIncompatibilities(
  state: RegistryState,
  candidate: Candidate,
  versions: readonly VersionRecord[],
  run: RunJob,
): Promise<readonly string[]> {
  for (const version of versions) {
    const backward = await check(state, candidate, version, 'BACKWARD', run);
    const reasons = [...backward, ...(await check(state, candidate, version, 'FORWARD', run))];
    if (reasons.length > 0) return reasons;
  }
  return [];
}

async function check(
  state: RegistryState,
  { content: { schemaType }, source }: Candidate,
  old: VersionRecord,
  direction: 'BACKWARD' | 'FORWARD',
  run: RunJob,
): Promise<readonly string[]> {
  const { compatibilityLevel: level, compatibilityPolicy } = effectiveConfig(state, old.subject);
  if (!level.startsWith(direction) && !level.startsWith('FULL')) return [];
  const found = await run((budget): readonly Incompatibility[] => {
    // The version may have been deleted while this job waited.
    if (state.version(old) !== old) return [];
    const stored = schemaOf(state, old.id);
    if (stored.schemaType !== schemaType)
      return [{ rule: 'SCHEMA_TYPE_CHANGED', path: '', description: `${stored.schemaType} cannot change to ${schemaType}` }];
    const oldSource = sourceOf(state, stored, budget);
    const [reader, writer] = direction === 'BACKWARD' ? [source, oldSource] : [oldSource, source];
    return formats[schemaType].compare(reader, writer, budget, compatibilityPolicy === 'LENIENT');
  });
  const fresh = 'the new schema';
  const existing = `version ${old.version}`;
  const roles = direction === 'BACKWARD' ? `${fresh} to read data of ${existing}` : `${existing} to read data of ${fresh}`;
  return found.map((each) => `${describe(each)} (${level} requires ${roles})`);
}

function describe({ rule, path, description, example }: Incompatibility): string {
  const reason = `${rule}${path === '' ? '' : ` at ${shortened(path)}`}: ${shortened(description)}`;
  return example === undefined ? reason : `${reason}; for example, the reader rejects ${example}`;
}
