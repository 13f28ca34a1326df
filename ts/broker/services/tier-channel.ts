import type { MessagePort } from 'node:worker_threads';
import { failed, type Result } from '@millrace/common/result';
import type { Failure } from '@millrace/protocol/errors';
import { ThreadChannel } from '../../rpc/thread-channel.js';

/** One end of the channel between a shard and the tier service. ts/model/tiering.ts has the interfaces of both ends. */
export class TierChannel<Other> extends ThreadChannel<Other> {
  constructor(port: MessagePort) {
    super(port, { closedResult: failed<Failure>({ error: 'shutting-down' }) });
  }

  /** The `bytes` of a result move to the caller's thread without a copy. */
  override serve(served: object): this {
    return super.serve(served, (result: Result<{ readonly bytes?: Uint8Array } | undefined, Failure>) => {
      const buffer = result.ok ? result.value?.bytes?.buffer : undefined;
      return buffer instanceof ArrayBuffer ? [buffer] : [];
    });
  }
}
