// JSON Schema fragments that the topic and cluster routes share in /openapi.json.

export const string = { type: 'string' };
export const integer = { type: 'integer' };
export const arrayOf = (items: object) => ({ type: 'array', items });
export const objectOf = (properties: Readonly<Record<string, object>>) => ({ type: 'object', properties });
export const integers = (...names: readonly string[]) => Object.fromEntries(names.map((name) => [name, integer]));

export const health = { enum: ['healthy', 'under-replicated', 'under-min-isr', 'offline'] };

export const partitionStatusFields = {
  partition: integer,
  leaderId: { ...integer, description: '0 if the partition has no leader' },
  leaderEpoch: integer,
  replicas: arrayOf(integer),
  inSyncReplicas: arrayOf(integer),
  eligibleLeaderReplicas: arrayOf(integer),
  health,
};
