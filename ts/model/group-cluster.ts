import type { GroupConfig } from './group-config.js';
import type { TopicId } from './ids.js';

export interface TopicSummary {
  readonly name: string;
  readonly topicId: TopicId;
  readonly partitionsCount: number;
}

/** A group coordinator's view of the cluster: its topics and the configs of its groups. */
export interface GroupCluster {
  /** Increases whenever one of the results below may have changed. It is local to one thread, so it must not be stored. */
  readonly version: number;
  topic(name: string): TopicSummary | undefined;
  topicById(id: TopicId): TopicSummary | undefined;
  /** Returns an error message if a member cannot subscribe with this regular expression. */
  checkRegex(regex: string): string | undefined;
  /**
   * The sorted names of the topics whose whole name matches. Internal topics never match. The array is replaced only when
   * its content changes. Returns `undefined` while the first result is being computed; a notification follows.
   */
  matching(regex: string): readonly string[] | undefined;
  configOf(groupId: string): GroupConfig;
  /**
   * Calls the listener after `version` has increased, possibly once for several changes. The listener must call `matching`
   * for every expression that it still needs, because the other results are dropped. Returns a function that unsubscribes.
   */
  onChange(listener: () => void): () => void;
}
