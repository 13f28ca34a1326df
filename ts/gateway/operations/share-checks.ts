// Checks on what clients and other nodes send to share partitions. Each returns why the input is invalid, if it is.

import { shareLimits } from '@millrace/protocol/shares';
import type { Acknowledgement, ShareMember } from '../../model/groups/share-records.js';

/** An unpaired surrogate would not survive the round trip through the coordinator's log. */
export function memberProblem({ groupId, memberId }: ShareMember): string | undefined {
  const { groupIdLengthMax, memberIdLengthMax } = shareLimits;
  const isId = (id: string, lengthMax: number) => id !== '' && id.length <= lengthMax && !/\p{Surrogate}/u.test(id);
  if (!isId(groupId, groupIdLengthMax)) return `a group ID must have 1 to ${groupIdLengthMax} characters of valid Unicode`;
  if (!isId(memberId, memberIdLengthMax)) return `a member ID must have 1 to ${memberIdLengthMax} characters of valid Unicode`;
  return undefined;
}

export function acknowledgementsProblem(acknowledgements: readonly Acknowledgement[]): string | undefined {
  const { acknowledgementsMax, delayMsMax, errorLengthMax } = shareLimits;
  if (acknowledgements.length === 0 || acknowledgements.length > acknowledgementsMax)
    return `a partition needs 1 to ${acknowledgementsMax} ranges of acknowledged offsets`;
  let next = 0;
  for (const { first, last, type, delayMs = 0, error = '' } of acknowledgements) {
    if (!Number.isSafeInteger(first) || !Number.isSafeInteger(last) || first < next || last < first)
      return `the acknowledged offsets ${first} to ${last} are invalid; ranges must ascend and must not overlap`;
    if (!Number.isInteger(delayMs) || delayMs < 0 || delayMs > (type === 'release' ? delayMsMax : 0))
      return `only a release can have a delay, of at most ${delayMsMax} ms (one day)`;
    if (error.length > errorLengthMax) return `an error may have at most ${errorLengthMax} characters`;
    next = last + 1;
  }
  return undefined;
}
