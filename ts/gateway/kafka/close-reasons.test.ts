import { expect, test } from 'vitest';
import { closeCodes, isRoutineClose } from './close-reasons.js';

const partial = { receivedSize: 10, size: 104 };
const loggedCodes = (partialFrame: typeof partial | undefined) =>
  closeCodes.filter((code) => !isRoutineClose(code, partialFrame));

test('a disconnect is logged only on a protocol error or mid-request, and not if the broker closed it', () => {
  const broken = ['truncated-frame', 'io', 'negative-size', 'too-large', 'http', 'tls', 'slow-frame', 'out-of-memory'];
  expect(loggedCodes(undefined)).toEqual(broken);
  expect(loggedCodes(partial)).toEqual(closeCodes.filter((code) => code !== 'requested' && code !== 'drained'));
});
