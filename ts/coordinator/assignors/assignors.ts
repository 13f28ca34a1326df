import type { Assignor } from './assignor.js';
import { assignRange } from './range.js';
import { assignUniform } from './uniform.js';

export const defaultAssignor = 'uniform';

/** The assignors that the members of a consumer group can choose, by Kafka's names. */
export const assignors: ReadonlyMap<string, Assignor> = new Map([
  [defaultAssignor, assignUniform],
  ['range', assignRange],
]);
