import type { GroupTopic } from './series-selector.js';

/** A group's committed offsets for one topic. */
export interface GroupCommits extends GroupTopic {
  /** Flat pairs of partition and offset. */
  readonly offsets: Float64Array;
}

/** Maximum number of group-topic pairs reported. Each becomes a metric series. */
export const groupCommitsMax = 1000;
