// A tiered partition has two log starts. Say the bucket holds offsets 0 to 999, and the disk has 800 to 1199. Clients must see a
// log that starts at 0, while the local log starts at 800. This file keeps what the tier service last reported about the bucket,
// gives the remote start to the shard's store, and describes the local log for the service's periodic survey.

import type { RetentionLimits, TieringSettings } from '../../model/config/topic-settings.js';
import type { Leadership, LocalLog, RemoteStatus } from '../../model/tiering.js';
import type { EpochEnd, LogStore } from '../../native/log.js';

/** What a shard knows about a replica of a tiered partition. */
export class TieredLog {
  settings: TieringSettings;
  readonly #store: LogStore;
  readonly #handle: number;
  #remote: RemoteStatus | undefined;

  constructor(store: LogStore, handle: number, settings: TieringSettings) {
    this.settings = settings;
    this.#store = store;
    this.#handle = handle;
    // Until the tier service has reported, any earlier offset may be in the bucket and must not be called out of range.
    store.tiering.setRemoteStart(handle, 0);
  }

  get localStart(): number {
    return this.#store.partition(this.#handle)?.logStart ?? 0;
  }

  update(remote: RemoteStatus): void {
    this.#remote = remote;
    this.#store.tiering.setRemoteStart(this.#handle, remote.start);
  }

  /**
   * The tiering part of the reply to a `describe` request (ts/rpc/ring/link/layout.ts). Unless the local log starts at 0, the log
   * start is known only once the tier service has reported in this leader epoch, because an earlier leader may have advanced it.
   */
  describe(leaderEpoch: number): { readonly isLogStartKnown: boolean; readonly words: readonly number[] } {
    const { localStart } = this;
    const { end = 0, size = 0, lagSize = 0 } = this.#remote ?? {};
    return {
      isLogStartKnown: localStart === 0 || this.#remote?.leaderEpoch === leaderEpoch,
      words: [localStart, end, size, lagSize],
    };
  }

  /** The end of an epoch that ended below the local log start, which the store has forgotten. */
  epochEnd(leaderEpoch: number): EpochEnd | undefined {
    const epochs = this.#remote?.epochs ?? [];
    const index = epochs.findIndex((each) => each.leaderEpoch > leaderEpoch);
    const following = epochs[index];
    if (following === undefined || following.start > this.localStart) return undefined;
    return { leaderEpoch: epochs[index - 1]?.leaderEpoch ?? leaderEpoch, end: following.start };
  }

  /** Undefined if the replica is damaged or gone. A damaged one looks empty, which must not pass for a truncated log. */
  survey(leadership: Leadership, wallMs: number): LocalLog | undefined {
    const { tiering } = this.#store;
    const handle = this.#handle;
    const state = this.#store.partition(handle);
    const extent = this.#store.extent(handle);
    if (state === undefined || extent === undefined || state.isDamaged) return undefined;
    const startUnder = ({ ms, size }: RetentionLimits) => tiering.retainedStart(handle, ms, size) ?? state.logStart;
    return {
      ...leadership,
      wallMs,
      settings: this.settings,
      start: state.logStart,
      lastStable: extent.lastStable,
      highWatermark: extent.highWatermark,
      end: state.end,
      segments: tiering.segmentExtents(handle) ?? [],
      epochs: tiering.epochStarts(handle) ?? [],
      localRetentionStart: startUnder(this.settings.localRetention),
      retentionStart: startUnder(this.settings.retention),
    };
  }
}
