import { expect, test } from 'vitest';
import { closeCodes, describeClose, isRoutineClose } from './close-reasons.js';

const partial = { receivedSize: 10, size: 104 };
const loggedCodes = (partialFrame: typeof partial | undefined) =>
  closeCodes.filter((code) => !isRoutineClose(code, partialFrame));

test('a disconnect is logged only on a protocol error or mid-request, and not if the broker closed it', () => {
  const broken = ['truncated-frame', 'io', 'negative-size', 'too-large', 'http', 'tls', 'slow-frame', 'out-of-memory'];
  expect(loggedCodes(undefined)).toEqual(broken);
  expect(loggedCodes(partial)).toEqual(closeCodes.filter((code) => code !== 'requested' && code !== 'drained'));
});

const end = { code: 'idle', errno: 0, first: undefined, partial } as const;

test('the close reason says how much of the request was received', () => {
  expect(describeClose(end)).toBe('idle timeout in the middle of a request (10 of 104 bytes received)');
  const noSize = { receivedSize: 3, size: undefined };
  expect(describeClose({ ...end, code: 'peer-reset', partial: noSize })).toBe(
    'connection reset in the middle of a request (3 bytes received)',
  );
  expect(describeClose({ ...end, code: 'http', first: 'GET / ', partial: undefined })).toBe(
    'received HTTP on the Kafka port; use the gateway port (first bytes: "GET / ")',
  );
  expect(describeClose({ ...end, code: 'io', errno: 5, partial: undefined })).toBe('io 5');
});
