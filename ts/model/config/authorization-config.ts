// The broker settings that decide which clients a node serves.

import { parseSuperUsers } from '@millrace/protocol/security/principal';

export const authorizationSettings = {
  'security.enable': {
    kind: 'flag',
    default: false,
    help: 'Authorize every request. A request is denied unless an ACL allows it or it comes from a super user. Clients that have not logged in are User:ANONYMOUS. Once a node has started with it, no node of the cluster starts without it.',
  },
  'super.users': {
    kind: 'text',
    value: 'User:NAME;…',
    help: 'Principals that may do everything, whatever the ACLs say, separated by semicolons. Give every node the same list.',
  },
  'allow.everyone.if.no.acl.found': {
    kind: 'flag',
    default: false,
    help: 'Allow every user, and anonymous clients of Kafka listeners, to do everything with a resource that no ACL applies to. This includes the cluster, and with it changing ACLs. It never covers anonymous clients of the gateway.',
  },
  'security.turn.off': {
    kind: 'flag',
    default: false,
    help: 'Start without security.enable although a node of the cluster last ran with it. This node then lets every client do everything. Remove the setting once all nodes have restarted.',
  },
  'security.max.isolation.ms': {
    kind: 'count',
    default: 300_000,
    min: 1_000,
    help: 'With security.enable, a node that has not reached the controller for this long serves no client until it does, because it cannot learn of deleted users and ACLs. This also applies to every node when the quorum is lost.',
  },
} as const;

/** Returns an error message, without the setting's name, if the value of `super.users` is malformed. */
export function superUsersProblem(text: string | undefined): string | undefined {
  const malformed = parseSuperUsers(text).find((name) => !/^User:./.test(name));
  return malformed && `contains ${malformed}; write each as User:NAME, and separate them with semicolons`;
}
