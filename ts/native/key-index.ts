// The calls into Rust for key indexes. A key index is a replica's set of files that list where each key's records are, so that a
// read of a few keys need not scan the log.

import type { Batches, KeyQuery, KeyRead } from '../model/ports.js';
import type { BindingStore, KeyRead as NativeRead } from './generated/addon.js';
import { loadAddon } from './load.js';

export type { KeyIndexStatus } from './generated/addon.js';

/** The store's side of the key indexes (native/src/key_index). Runs on the shard's thread. */
export type StoreKeyIndexes = Pick<BindingStore, 'updateKeyIndex' | 'closeKeyIndex' | 'keyIndexCounters'>;

/** Reads the index with this id. Any thread may call it. `done` may be called before it returns. */
export function selectByKey(id: number, query: KeyQuery, done: (read: KeyRead) => void): void {
  const { keys, isolation, isLatest = false, sampling, from, until, sizeMax, sender = '' } = query;
  const { intervalMs: sampleMs = 0, from: sampledFrom = 0 } = sampling ?? {};
  const request = {
    isCommitted: isolation === 'read_committed',
    isLatest,
    sampleMs,
    sampledFrom,
    from,
    until,
    sizeMax,
    sender,
    ...keys,
  };
  const finish = ({ range, bytes, ...read }: NativeRead) =>
    done({
      batches: range && bytes && ({ parts: [bytes], size: bytes.length, ...range } as Omit<Batches, 'base' | 'next'> as Batches),
      ...read,
    });
  const read = loadAddon().selectByKey(id, request, finish);
  if (read !== null) finish(read);
}
