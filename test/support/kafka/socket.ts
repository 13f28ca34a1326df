import { once } from 'node:events';
import { connect, type Socket } from 'node:net';
import type { Api } from '@millrace/protocol/kafka/api';
import type { Decoded, Encodable, Fields } from '@millrace/protocol/kafka/field';
import { FrameStream } from './frame-stream.js';
import { type Peer, sendRequest } from './send-request.js';

/** Connects to the address. Later socket errors are ignored, because they are followed by a close event. */
export async function connectTo(address: string): Promise<Socket> {
  const [host = '', port = ''] = address.split(':');
  const socket = connect({ host, port: Number(port) });
  await once(socket, 'connect');
  return socket.on('error', () => undefined);
}

/** A minimal Kafka client. It sends frames over one connection and matches responses to requests by order. */
export class KafkaSocket implements Peer {
  readonly socket: Socket;
  readonly #pending: { readonly resolve: (frame: Uint8Array) => void; readonly reject: (reason: Error) => void }[] = [];
  isClosed = false;

  constructor(socket: Socket) {
    this.socket = socket;
    const frames = new FrameStream();
    socket.on('data', (bytes: Uint8Array) => {
      for (const frame of frames.push(bytes)) this.#pending.shift()?.resolve(frame);
    });
    socket.on('close', () => {
      this.isClosed = true;
      for (const { reject } of this.#pending.splice(0)) reject(new Error('the connection is closed'));
    });
  }

  static async open(address: string): Promise<KafkaSocket> {
    return new KafkaSocket(await connectTo(address));
  }

  request<Request extends Fields, Response extends Fields>(
    api: Api<number, Request, Response>,
    version: number,
    request: Encodable<Request>,
  ): Promise<Decoded<Response>> {
    return sendRequest(this, api, version, request);
  }

  roundTrip(frame: Uint8Array): Promise<Uint8Array> {
    const size = Buffer.alloc(4);
    size.writeInt32BE(frame.length);
    return new Promise((resolve, reject) => {
      if (this.isClosed) {
        reject(new Error('the connection is closed'));
        return;
      }
      this.#pending.push({ resolve, reject });
      this.socket.write(Buffer.concat([size, frame]));
    });
  }

  close(): void {
    this.socket.destroy();
  }
}
