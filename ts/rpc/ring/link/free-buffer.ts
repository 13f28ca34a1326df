import { MessageChannel, type MessagePort } from 'node:worker_threads';

/** Smaller buffers come from the allocator's arenas, so freeing them early would return no memory to the system. */
const sizeMin = 256 << 10;

let closedPort: MessagePort | undefined;

/**
 * Frees a dedicated reply buffer now. All views of it become empty.
 *
 * The garbage collector would free it much later: V8 lets each thread collect about 64 MiB of dead buffers first, which no
 * memory budget accounts for. Node 20 has no call that frees a buffer, but it drops one that is transferred to a closed port.
 */
export function freeBuffer(bytes: Uint8Array | undefined): void {
  if (bytes === undefined || bytes.length < sizeMin || !(bytes.buffer instanceof ArrayBuffer)) return;
  if (closedPort === undefined) {
    closedPort = new MessageChannel().port1;
    closedPort.close();
  }
  closedPort.postMessage(undefined, [bytes.buffer]);
}
