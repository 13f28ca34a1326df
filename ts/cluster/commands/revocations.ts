import { failed, ok } from '@millrace/common/result';
import { checkFeature } from '../../model/metadata-features.js';
import {
  type Revocation,
  revocationKey,
  revocationsMax,
  revokedAtMs,
  type SubjectRevocation,
} from '../../model/security/revocations.js';
import type { Image } from '../metadata/image.js';
import type { Decision } from './decision.js';
import { securityEntry } from './security-entries.js';

/** A command commits its records in one metadata entry, so their number is limited. */
const deletionsMax = 100;

/** Revokes the tokens that a subject has now. Also deletes revocations whose tokens have expired, which bounds the table. */
export function revokeSubject(image: Image, { name, subject, atMs, untilMs }: SubjectRevocation): Decision<undefined> {
  const failure = checkFeature(image, 'a token with a subject or keys');
  if (failure !== undefined) return failed(failure);
  const { revocations } = image.security;
  const key = revocationKey(name, subject);
  const untilMsOf = (stored: string | undefined) => (stored === undefined ? 0 : (JSON.parse(stored) as Revocation).untilMs);
  const expired = [...revocations.keys()].filter((each) => each !== key && untilMsOf(revocations.get(each)) < atMs);
  const expiredKeys = new Set(expired);
  const current = [...revocations.keys()].filter((each) => !expiredKeys.has(each));
  const ownPrefix = revocationKey(name, '').slice(0, -2);
  const ownCount = current.filter((each) => each.startsWith(ownPrefix)).length;
  // One user may have half of the table, so that it cannot keep others from revoking.
  if (!revocations.has(key) && (current.length >= revocationsMax || ownCount >= revocationsMax / 2))
    return failed({
      error: 'policy-violation',
      message: `too many subjects were revoked within token.max.lifetime.ms (the limits are ${revocationsMax / 2} for a user and ${revocationsMax} in total); revoke all tokens instead, and lower that setting`,
    });
  const revocation: Revocation = {
    atMs: Math.max(atMs, revokedAtMs(image.security, name, subject) + 1),
    untilMs: Math.max(untilMs, untilMsOf(revocations.get(key))),
  };
  const deletions = expired.slice(0, deletionsMax).map((each) => securityEntry('revocations', each, undefined));
  return ok({ records: [...deletions, securityEntry('revocations', key, JSON.stringify(revocation))], response: undefined });
}
