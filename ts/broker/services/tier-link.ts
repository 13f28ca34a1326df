import type { MessagePort } from 'node:worker_threads';
import { failed, type Result } from '@millrace/common/result';
import type { Failure } from '@millrace/protocol/errors';
import { PendingRequests } from '../threads/requests.js';

type Outcome = Result<{ readonly bytes?: Uint8Array } | undefined, Failure>;

type Message =
  | { readonly id: number; readonly method: string; readonly args: readonly unknown[] }
  | { readonly id: number; readonly outcome: Outcome };

const closed = failed<Failure>({ error: 'shutting-down' });

/**
 * Opens one end of the link between a shard and the tier service (ts/model/tiering.ts). Serves the methods of `own`, and returns
 * those of the other end. The `bytes` of a result move to the caller's thread without a copy.
 */
export function openTierLink<Other extends object>(port: MessagePort, own: () => object): Other {
  const requests = new PendingRequests<Outcome>();
  let isClosed = false;
  port.on('message', async (message: Message) => {
    if ('outcome' in message) return requests.complete(message.id, message.outcome);
    const outcome: Outcome = await Reflect.apply(Reflect.get(own(), message.method), own(), message.args);
    const bytes = outcome.ok ? outcome.value?.bytes : undefined;
    port.postMessage({ id: message.id, outcome } satisfies Message, bytes?.buffer instanceof ArrayBuffer ? [bytes.buffer] : []);
  });
  port.on('close', () => {
    isClosed = true;
    requests.completeAll(closed);
  });
  port.unref();
  const get =
    (_: object, method: string) =>
    async (...args: readonly unknown[]) =>
      isClosed ? closed : requests.start((id) => port.postMessage({ id, method, args } satisfies Message));
  return new Proxy({}, { get }) as Other;
}
