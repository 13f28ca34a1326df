import { checkFeature } from '../../model/metadata-features.js';
import { failed, ok } from '../../model/result.js';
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
  if (!revocations.has(key) && revocations.size - expired.length >= revocationsMax)
    return failed({
      error: 'policy-violation',
      message: `${revocationsMax} subjects were revoked within token.max.lifetime.ms, which is the limit; revoke all tokens instead, and lower that setting`,
    });
  const revocation: Revocation = {
    atMs: Math.max(atMs, revokedAtMs(image.security, name, subject) + 1),
    untilMs: Math.max(untilMs, untilMsOf(revocations.get(key))),
  };
  const deletions = expired.slice(0, deletionsMax).map((each) => securityEntry('revocations', each, undefined));
  return ok({ records: [...deletions, securityEntry('revocations', key, JSON.stringify(revocation))], response: undefined });
}
