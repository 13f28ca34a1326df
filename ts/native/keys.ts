// The types with which TypeScript asks the Rust storage engine for the latest offset of a key. A partition's leader keeps those
// offsets in a map in memory, for lookups and conditional writes (docs/internals/keys.md). ts/gateway/tables/key-owner.ts is the
// main user. The fields are documented in generated/addon.d.ts.

import type { TopicId } from '@millrace/protocol/ids';
import type * as addon from './generated/addon.js';

export type { KnownKey, LatestOffset, UncommittedRange } from './generated/addon.js';
/** Names a partition that this node leads, and the leader epoch in which the caller expects it to lead. */
export type LedPartition = addon.LedPartition & { readonly topicId: TopicId };

/** The methods about keys that one thread's store has for the partitions that it leads (native/src/binding/keys.rs). */
export type KeyStore = Pick<addon.BindingStore, 'limitLatestOffsets' | 'latestOf' | 'learnLatest' | 'uncommittedRanges'>;
