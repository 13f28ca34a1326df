import type { TopicId } from '@millrace/protocol/ids';
import type * as addon from './generated/addon.js';

export type { KnownKey, LatestOffset, UncommittedRange } from './generated/addon.js';
export type LedPartition = addon.LedPartition & { readonly topicId: TopicId };

/** What a shard's leaders know of their keys (native/src/binding/keys.rs). */
export type KeyStore = Pick<addon.BindingStore, 'limitLatestOffsets' | 'latestOf' | 'learnLatest' | 'uncommittedRanges'>;
