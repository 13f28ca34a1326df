// The broker settings for quotas and the audit log.

export const quotaSettings = {
  'quota.default.request.percentage': {
    kind: 'count',
    min: 1,
    max: 100_000,
    help: 'The request_percentage of each user that has none, except super users. It does not count requests on the fast path. Anonymous clients and scoped tokens get it for each address.',
  },
  'quota.default.max.connections': {
    kind: 'count',
    min: 1,
    max: 1_000_000,
    help: 'The max_connections of each user that has none, except super users.',
  },
  'quota.window.num': {
    kind: 'count',
    default: 11,
    min: 2,
    max: 1000,
    help: 'As in Kafka, a client that has been idle may use its quota for this many windows, less one, in a single burst.',
  },
  'quota.window.size.seconds': {
    kind: 'count',
    value: 'SECONDS',
    default: 1,
    min: 1,
    max: 60,
    help: 'Length of a quota window. Also the longest that one request is throttled for request_percentage.',
  },
} as const;

export const auditSettings = {
  'audit.log.enable': {
    kind: 'flag',
    default: true,
    help: 'With security.enable, write logins, denials and administrative changes to the topic __audit_log.',
  },
  'audit.log.replication.factor': {
    kind: 'count',
    min: 1,
    max: 32,
    help: 'Replication factor of __audit_log, which is created at the first event. By default 3 if the cluster then has three nodes, and otherwise 1.',
  },
} as const;
