import type { GroupRequest } from '../../model/groups/group-requests.js';
import type { Random } from '../../model/ports.js';

/**
 * Generates an ID for a member that joins without one: a UUID, after a classic member's instance or client ID. Returns an
 * empty string for any other request.
 */
export function freshMemberId(request: GroupRequest, random: Random): string {
  if (request.operation === 'consumerHeartbeat' && request.memberId === '') return uuid(random.bytes(16));
  if (request.operation !== 'join' || request.memberId !== '') return '';
  return `${request.instanceId ?? request.clientId}-${uuid(random.bytes(16))}`;
}

/** Formats a random (version 4) UUID, which tools expect in a member ID. */
function uuid(bytes: Uint8Array): string {
  const marked = Uint8Array.from(bytes);
  marked[6] = ((marked[6] ?? 0) & 0x0f) | 0x40;
  marked[8] = ((marked[8] ?? 0) & 0x3f) | 0x80;
  const digits = Array.from(marked, (byte) => byte.toString(16).padStart(2, '0')).join('');
  return digits.replace(/^(.{8})(.{4})(.{4})(.{4})(.{12})$/, '$1-$2-$3-$4-$5');
}
