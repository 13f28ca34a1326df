// Checks on what clients and other nodes send to share partitions. Each returns why the input is invalid, if it is.

import { shareLimits } from '@millrace/protocol/shares';
import type { Acknowledgement, DeliveredRange, ShareMember } from '../../model/groups/share-records.js';

/** An unpaired surrogate would not survive the round trip through the coordinator's log. */
export function memberProblem({ groupId, memberId }: ShareMember): string | undefined {
  const { groupIdLengthMax, memberIdLengthMax } = shareLimits;
  const isId = (id: string, lengthMax: number) => id !== '' && id.length <= lengthMax && !/\p{Surrogate}/u.test(id);
  if (!isId(groupId, groupIdLengthMax)) return `a group ID must have 1 to ${groupIdLengthMax} characters of valid Unicode`;
  if (!isId(memberId, memberIdLengthMax)) return `a member ID must have 1 to ${memberIdLengthMax} characters of valid Unicode`;
  return undefined;
}

/** Far above any `share.delivery.count.limit`. */
const deliveryCountMax = 0x7fff;

export function heldProblem(ranges: readonly Pick<Acknowledgement, keyof DeliveredRange>[]): string | undefined {
  let next = 0;
  for (const { first, last, deliveryCount = 0 } of ranges) {
    if (!Number.isSafeInteger(first) || !Number.isSafeInteger(last) || first < next || last < first)
      return `the offsets ${first} to ${last} are invalid; ranges must ascend and must not overlap`;
    if (!Number.isInteger(deliveryCount) || deliveryCount < 0 || deliveryCount > deliveryCountMax)
      return `the delivery count ${deliveryCount} is out of range`;
    next = last + 1;
  }
  return ranges.length > shareLimits.acknowledgementsMax
    ? `a partition may have ${shareLimits.acknowledgementsMax} ranges`
    : undefined;
}

export function acknowledgementsProblem(acknowledgements: readonly Acknowledgement[]): string | undefined {
  const { acknowledgementsMax, delayMsMax, errorLengthMax } = shareLimits;
  if (acknowledgements.length === 0 || acknowledgements.length > acknowledgementsMax)
    return `a partition needs 1 to ${acknowledgementsMax} ranges of acknowledged offsets`;
  for (const { type, delayMs = 0, error = '' } of acknowledgements) {
    if (!Number.isInteger(delayMs) || delayMs < 0 || delayMs > (type === 'release' ? delayMsMax : 0))
      return `only a release can have a delay, of at most ${delayMsMax} ms (one day)`;
    if (error.length > errorLengthMax) return `an error may have at most ${errorLengthMax} characters`;
  }
  return heldProblem(acknowledgements);
}
