// Tells from a leader epoch whether a partition is read-only. Mirrors, restores and services write to such partitions by import:
// an append of batches that keep their offsets.
//
// A read-only partition accepts imports instead of producers' batches. Its leader epoch says so: epochs alternate between
// writable and read-only ranges, and a change of `read.only` moves the partition to the next range. The store therefore needs no
// setting, and every stored batch shows whether it was imported.
//
// Each range has 2^22 epochs. Say a writable partition is in epoch 7 when `read.only` is set. Its next epoch is 4,194,304, the
// first read-only one. When it becomes writable again, it continues at 8,388,608.

import { isServiceTopic } from '@millrace/protocol/internal-topics';
import type { TopicConfigs } from '@millrace/protocol/topic-config';

/** Must match `READ_ONLY_EPOCH_BIT` in native/src/storage/log/leader_epochs.rs. */
const rangeSize = 2 ** 22;

export function isReadOnlyTopic({ name, configs }: { readonly name: string; readonly configs: TopicConfigs }): boolean {
  return configs['read.only'] === 'true' || isServiceTopic(name);
}

export function isReadOnlyEpoch(leaderEpoch: number): boolean {
  return Math.floor(leaderEpoch / rangeSize) % 2 === 1;
}

/** The lowest leader epoch from `min` on that is read-only, or writable. */
export function leaderEpochFrom(min: number, isReadOnly: boolean): number {
  return isReadOnlyEpoch(min) === isReadOnly ? min : (Math.floor(min / rangeSize) + 1) * rangeSize;
}
