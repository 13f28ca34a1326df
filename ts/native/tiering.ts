import type { BindingStore } from './generated/addon.js';

/** The store's calls for tiered storage (native/src/binding/tiering.rs). */
export type StoreTiering = Pick<BindingStore, 'setRemoteStart' | 'retainedStart' | 'segmentExtents' | 'epochStarts'>;
