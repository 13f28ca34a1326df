import { type Acknowledgement, shareLimits } from '../../model/share-records.js';

/** Returns why the acknowledgements are malformed, if they are. */
export function problemOf(acknowledgements: readonly Acknowledgement[]): string | undefined {
  const { acknowledgementsMax } = shareLimits;
  if (acknowledgements.length === 0 || acknowledgements.length > acknowledgementsMax)
    return `a partition needs 1 to ${acknowledgementsMax} ranges of acknowledged offsets`;
  let next = 0;
  for (const { first, last } of acknowledgements) {
    if (!Number.isSafeInteger(first) || !Number.isSafeInteger(last) || first < next || last < first)
      return `the acknowledged offsets ${first} to ${last} are invalid; ranges must ascend and must not overlap`;
    next = last + 1;
  }
  return undefined;
}
