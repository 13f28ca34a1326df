import type { MessagePort } from 'node:worker_threads';
import type { Result } from '@millrace/common/result';
import type { Failure } from '@millrace/protocol/errors';
import type { FetchedShare, ShareCall, ShareHost } from '../../model/groups/share-records.js';
import { PendingRequests } from './requests.js';

// Forwards calls from a gateway to the share partitions on another thread, as remote-groups.ts does for groups.

interface CallMessage {
  readonly id: number;
  readonly call: ShareCall;
}

interface ResponseMessage {
  readonly id: number;
  readonly response: Result<unknown, Failure>;
}

/** The client end, which runs on the gateway's thread. */
export function remoteShares(port: MessagePort): ShareHost {
  const pending = new PendingRequests<ResponseMessage['response']>();
  port.on('message', ({ id, response }: ResponseMessage) => pending.complete(id, response));
  // Only the control port keeps the thread alive.
  port.unref();
  return { send: (call, done) => void pending.start((id) => port.postMessage({ id, call } satisfies CallMessage)).then(done) };
}

/** The server end, which runs on the shard's thread. It moves acquired batches to the other thread without a copy. */
export function serveShares(port: MessagePort, host: ShareHost): void {
  port.on('message', ({ id, call }: CallMessage) =>
    host.send(call, (response) => {
      const fetched = call.operation === 'acquire' && response.ok ? (response.value as readonly FetchedShare[]) : [];
      const buffers = fetched.flatMap(({ result }) => (result.ok ? [result.value.batches.buffer as ArrayBuffer] : []));
      port.postMessage({ id, response } satisfies ResponseMessage, buffers);
    }),
  );
  port.unref();
}
