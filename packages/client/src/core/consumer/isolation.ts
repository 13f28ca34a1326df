import type { Isolation } from '@millrace/protocol/offset';
import { isolations } from '@millrace/protocol/proto/enums';
import { oneOf } from '../arguments.js';

export interface IsolationOption {
  /**
   * `read_committed` (the default) skips the records of aborted transactions, and stops where the oldest open transaction
   * begins. `read_uncommitted` returns the records of all transactions.
   */
  readonly isolation?: Isolation | undefined;
}

export const isolationShape = { isolation: oneOf(...Object.keys(isolations)) };

export const wireIsolation = ({ isolation = 'read_committed' }: IsolationOption) => isolations[isolation];
