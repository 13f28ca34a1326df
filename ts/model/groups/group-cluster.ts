// What a group coordinator needs to know about the rest of the cluster: the topics, which of them match a member's regular
// expression, and each group's configs.

import type { TopicId } from '@millrace/protocol/ids';
import type { Principal } from '@millrace/protocol/security/principal';
import type { GroupConfig } from '../config/group-config.js';
import type { TopicView } from '../security/authorizer.js';

export interface TopicSummary {
  readonly name: string;
  readonly topicId: TopicId;
  readonly partitionsCount: number;
}

/**
 * A regular expression with this prefix matches no internal topic. RE2 has no lookahead to express that. The prefix is an empty
 * group, so it is stored with the expression and changes nothing else.
 */
export const excludeInternalPrefix = '(?P<exclude_internal>)';

/** A group coordinator's view of the cluster: its topics and the configs of its groups. */
export interface GroupCluster {
  /** Increases whenever one of the results below may have changed. It is local to one thread, so it must not be stored. */
  readonly version: number;
  topic(name: string): TopicSummary | undefined;
  topicById(id: TopicId): TopicSummary | undefined;
  /** The topics that a principal may describe, or `undefined` for all if there is no principal or security is off. */
  viewOf(principal: Principal | undefined): TopicView | undefined;
  /** Returns an error message if a member cannot subscribe with this regular expression. */
  checkRegex(regex: string, view?: TopicView): string | undefined;
  /**
   * The sorted names of the topics in the view whose whole name matches. Among the internal topics, only Kafka's can match.
   * The array is replaced only when its content changes. Returns `undefined` while the first result is being computed; a
   * notification follows.
   */
  matching(regex: string, view?: TopicView): readonly string[] | undefined;
  configOf(groupId: string): GroupConfig;
  /**
   * Calls the listener after `version` has increased, possibly once for several changes. The listener must call `matching`
   * for every expression that it still needs, because the other results are dropped. Returns a function that unsubscribes.
   */
  onChange(listener: () => void): () => void;
}
