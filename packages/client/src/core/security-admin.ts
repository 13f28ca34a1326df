// The arguments and results of the admin client's methods for users and ACLs. The node validates the values, which keeps sdk.js
// small. Unknown fields are rejected here, because the request would drop them: a misspelled filter would delete too much.

import type { AclFields } from '@millrace/protocol/proto/generated/messages';
import { type Acl, aclFields } from '@millrace/protocol/security/acl';
import { aString } from './arguments.js';
import { invalidArgument } from './errors.js';

export const aclShape = Object.fromEntries(aclFields.map((name) => [name, aString]));
export const questionShape = {
  principal: aString,
  operation: aString,
  resourceType: aString,
  resourceName: aString,
  host: aString,
};

export function aclOf(message: AclFields): Acl {
  return Object.fromEntries(aclFields.map((name) => [name, message[name]])) as unknown as Acl;
}

export function passwordRequest(method: string, name: string, password: string) {
  // `checkArgument` would quote the values, and either may hold the password if the caller mixed them up.
  if (!aString.test(name) || !aString.test(password))
    throw invalidArgument(`${method}: the name and the password must be strings`);
  return { name, password };
}
