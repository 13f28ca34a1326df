import type { TopicId } from '../model/ids.js';
import type { GroupTopic } from './series-selector.js';

/** A group's committed offsets for one topic. */
export interface GroupCommits extends GroupTopic {
  /** The topic that the offsets were committed for. Unknown for some offsets that an earlier release stored. */
  readonly topicId: TopicId | undefined;
  /** Flat pairs of partition and offset. */
  readonly offsets: Float64Array;
}

/** Maximum number of group-topic pairs reported. Each becomes a metric series. */
export const groupCommitsMax = 1000;
