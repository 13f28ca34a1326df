import type { Assignor } from './assignor.js';
import { assignCopartitioned } from './copartitioned.js';
import { assignRange } from './range.js';
import { assignUniform } from './uniform.js';

export const defaultAssignor = 'uniform';

/** The assignors that the members of a consumer group can choose, by name. Kafka has the first two. */
export const assignors: ReadonlyMap<string, Assignor> = new Map([
  [defaultAssignor, assignUniform],
  ['range', assignRange],
  ['copartitioned', assignCopartitioned],
]);
