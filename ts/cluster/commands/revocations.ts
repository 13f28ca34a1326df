// Adds to the table that model/security/revocations.ts describes, and keeps it bounded. Only a full table is read as a whole.
//
// The table records that the tokens which an issuer or a subject had at some time are no longer valid. Simply dropping an entry
// to make room would make those tokens valid again. So dropped entries are merged into a *cutoff*: one entry with their latest
// times, which covers a wider set of tokens. Merging revocations from 10:00 and 10:05 gives a cutoff of 10:05. That may revoke
// more tokens than was asked for, but never fewer.

import { appendTo } from '@millrace/common/collections';
import { ok } from '@millrace/common/result';
import {
  findRevocation,
  latestRevocationMs,
  type Revocation,
  type RevocationPath,
  revocationKey,
  revocationsMax,
  type SubjectRevocation,
} from '../../model/security/revocations.js';
import type { SecurityTables } from '../../model/security/tables.js';
import type { Image } from '../metadata/image.js';
import type { MetadataRecord } from '../metadata/records/record.js';
import { type Decision, securityEntry } from './decision.js';

/** A command commits its records in one metadata entry, so their number is limited. */
const deletionsMax = 100;
const forever = Number.MAX_SAFE_INTEGER;
const latestKey = revocationKey();
const subjectsCutoffKey = revocationKey(null, null);

const deletion = (key: string) => securityEntry('revocations', key, undefined);

/** Revokes the tokens that a subject or an issuer has now. */
export function revokeSubject(image: Image, { name, subject, atMs: wallMs, untilMs }: SubjectRevocation): Decision<undefined> {
  const { security } = image;
  const keys = [...security.revocations.keys()];
  const key = subject === '' ? revocationKey(name) : revocationKey(name, subject);
  const isFull = keys.length >= revocationsMax && !security.revocations.has(key);
  // The keys are in order of insertion, so the first ones usually expire first.
  const expired = (isFull ? keys : keys.slice(0, deletionsMax))
    .filter((each) => each !== subjectsCutoffKey && findRevocation(security, each).untilMs < wallMs)
    .slice(0, deletionsMax);
  const records: MetadataRecord[] = [];
  // Even expired entries are merged into a cutoff instead of being dropped. If `wallMs` comes from a clock that is ahead, their
  // tokens have not really expired.
  if (expired.length > 0) records.push(...replace(security, expired, subjectsCutoffKey));
  else if (isFull) records.push(...replaceOldest(security));
  const atMs = Math.max(wallMs, latestRevocationMs(security, [latestKey]) + 1);
  // A token without a subject stays valid if token.max.lifetime.ms is lowered, so its end is not known.
  records.push(raised(security, key, [{ atMs, wallMs, untilMs: subject === '' ? forever : untilMs }]));
  records.push(raised(security, latestKey, [{ atMs, wallMs, untilMs: forever }]));
  return ok({ records, response: undefined });
}

/** Sets each time of an entry to the latest among it and the others. */
function raised(security: SecurityTables, key: string, others: readonly Revocation[]): MetadataRecord {
  const all = [findRevocation(security, key), ...others];
  const [atMs, wallMs, untilMs] = (['atMs', 'wallMs', 'untilMs'] as const).map((time) =>
    Math.max(...all.map((each) => each[time])),
  );
  return securityEntry('revocations', key, JSON.stringify({ atMs, wallMs, untilMs }));
}

/** Replaces entries with a cutoff. */
function replace(security: SecurityTables, keys: readonly string[], cutoff: string): readonly MetadataRecord[] {
  const replaced = keys.map((key) => findRevocation(security, key));
  return [...keys.map(deletion), raised(security, cutoff, replaced)];
}

/** Replaces the oldest entries of the table's largest holder with a cutoff. */
function replaceOldest(security: SecurityTables): readonly MetadataRecord[] {
  // A *holder* is an issuer with the revocations of its subjects. Those of whole issuers together count as one more holder, null.
  const keysByHolder = new Map<string | null, string[]>();
  const subjectKeys: string[] = [];
  for (const key of security.revocations.keys()) {
    const [name, subject]: RevocationPath = JSON.parse(key);
    if (typeof name !== 'string') continue;
    if (subject !== undefined) subjectKeys.push(key);
    const holder = subject === undefined ? null : name;
    appendTo(keysByHolder, holder, key);
  }
  const [holder, held] = [...keysByHolder].reduce((largest, each) => (each[1].length > largest[1].length ? each : largest));
  const ownCutoff = holder === null ? revocationKey(null) : revocationKey(holder, null);
  // A holder gets its own cutoff only if it fills a tenth of the table. With thousands of small issuers, a cutoff for each would
  // free nothing, so the oldest subjects of all issuers then share one.
  const [cutoff, keys] = held.length >= revocationsMax / 10 ? [ownCutoff, held] : [subjectsCutoffKey, subjectKeys];
  const oldest = keys
    .map((key) => ({ key, ...findRevocation(security, key) }))
    .sort((one, other) => one.atMs - other.atMs)
    .slice(0, deletionsMax)
    .map(({ key }) => key);
  return replace(security, oldest, cutoff);
}
