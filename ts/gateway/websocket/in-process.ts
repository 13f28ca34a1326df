// The WebSocket protocol over a message port, for the node's own services. Each port message is one protocol message, or the
// code and reason that precede the closing of the port.

import type { MessagePort } from 'node:worker_threads';
import { inProcessTransport } from '../../model/config/listeners.js';
import type { CopyInto } from '../../model/ports.js';
import { type Frame, frameOf } from '../sockets/frame.js';
import type { Socket } from './connection.js';
import type { SocketEvents } from './listener.js';

export function acceptInProcess(port: MessagePort, copy: CopyInto, open: (socket: Socket) => SocketEvents): void {
  const events = open(new InProcessSocket(port, copy));
  port.on('message', (bytes: Uint8Array) => events.onMessage(bytes, true));
  port.on('close', () => events.onClosed());
}

class InProcessSocket implements Socket {
  readonly transport = inProcessTransport;
  readonly address = inProcessTransport.host;
  readonly canSendFile = false;
  readonly #port: MessagePort;
  readonly #copy: CopyInto;

  constructor(port: MessagePort, copy: CopyInto) {
    this.#port = port;
    this.#copy = copy;
  }

  send({ parts, size }: Frame): void {
    const message = Buffer.allocUnsafeSlow(size);
    let position = 0;
    for (const part of parts) {
      this.#copy(message, position, part);
      position += part.length;
    }
    this.#port.postMessage(message, [message.buffer]);
  }

  sendAll(messages: readonly Uint8Array[]): void {
    for (const message of messages) this.send(frameOf(message));
  }

  /** The port accepts everything. The service's requests in flight and its subscription credit bound what waits there. */
  bufferedSize(): number {
    return 0;
  }

  close(code: number, reason: string): void {
    this.#port.postMessage({ code, reason });
    this.terminate();
  }

  terminate(): void {
    this.#port.close();
  }
}
