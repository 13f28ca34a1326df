import type { Authorizer } from '../../model/security/authorizer.js';
import { anonymousName, type Principal } from '../../model/security/principal.js';
import { defaultMessageLimits, type MessageLimits } from '../../wire/kafka/reader.js';
import { hasAnyPermission } from '../authorization/caller.js';

/** Kafka has the same limit on the size of a string. */
const clientLimits: MessageLimits = { ...defaultMessageLimits, stringSizeMax: 32_767, longStringsMax: 64 };
/** Denying a million items takes a data thread seconds. A client that has neither a login nor a permission must not cause that. */
const anonymousLimits: MessageLimits = { ...clientLimits, elementsMax: 10_000 };

/** The limits for decoding a request of `size` bytes. */
export function requestLimitsOf(ports: { readonly authorizer: Authorizer }, principal: Principal, size: number): MessageLimits {
  // An element takes at least one byte, so a small request needs no look at the ACLs.
  const needsAclCheck = size > anonymousLimits.elementsMax && ports.authorizer.isEnforced && principal.name === anonymousName;
  return needsAclCheck && !hasAnyPermission(ports.authorizer, principal) ? anonymousLimits : clientLimits;
}
