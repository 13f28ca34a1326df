import { createServer, type Server, type Socket } from 'node:net';
import type { Api } from '../../ts/wire/kafka/api.js';
import type { Decoded, Fields } from '../../ts/wire/kafka/field.js';
import { type RequestHeader, readRequestHeader, responseHeaderVersion } from '../../ts/wire/kafka/frames.js';
import { Reader } from '../../ts/wire/kafka/reader.js';
import { produce } from '../../ts/wire/kafka/schema/00-produce.js';
import { fetch } from '../../ts/wire/kafka/schema/01-fetch.js';
import { FrameStream } from '../kafka/frame-stream.js';
import { connected } from '../kafka/socket.js';
import { batchesIn } from './kafka-clients.js';

/** Between clients and a node that advertises this port: keeps what goes by. */
export class Wiretap {
  /** Frames, without their sizes. */
  readonly requests: Uint8Array[] = [];
  /** As above, each with the header of its request. */
  readonly answers: { readonly to: RequestHeader | undefined; readonly frame: Uint8Array }[] = [];
  readonly address: string;
  target = '';
  /** Of an API the newest version that clients are told of, in place of the node's. */
  readonly newest = new Map<Api, number>();
  readonly #server: Server;

  private constructor(server: Server) {
    const address = server.address();
    this.address = `127.0.0.1:${typeof address === 'object' ? address?.port : 0}`;
    this.#server = server.on('connection', (client) => void this.#join(client));
  }

  static async open(): Promise<Wiretap> {
    const server = createServer({ pauseOnConnect: true });
    await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve));
    return new Wiretap(server);
  }

  async #join(client: Socket): Promise<void> {
    const node = await connected(this.target).catch(() => undefined);
    if (node === undefined) {
      client.destroy();
      return;
    }
    const [requests, answers] = [new FrameStream(), new FrameStream()];
    const headers = new Map<number, RequestHeader>();
    // A killed node resets its connections: so does this.
    node.on('close', () => client.destroy());
    client.on('error', () => node.destroy());
    client.on('data', (chunk) => {
      for (const frame of requests.push(chunk)) {
        const header = readRequestHeader(new Reader(frame));
        headers.set(header.correlationId, header);
        this.requests.push(frame);
      }
    });
    node.on('data', (chunk) => {
      for (const frame of answers.push(chunk)) this.answers.push({ to: headers.get(new Reader(frame).int32()), frame });
    });
    client.pipe(node);
    node.on('data', (chunk) => client.write(this.#aged(chunk))).on('end', () => client.end());
    client.resume();
  }

  /** An answer to ApiVersions comes in one chunk, and has the bounds of an API behind its key. */
  #aged(chunk: Buffer): Buffer {
    for (const [{ key, advertised }, newest] of this.newest) {
      const row = Buffer.from(Uint16Array.of(key, ...advertised).buffer).swap16();
      const at = chunk.indexOf(row);
      if (at >= 0) chunk.writeInt16BE(newest, at + 4);
    }
    return chunk;
  }

  /** The APIs that were asked. */
  get asked(): ReadonlySet<number> {
    return new Set(this.requests.map((frame) => readRequestHeader(new Reader(frame)).key));
  }

  /** The requests of one API. */
  of<Request extends Fields>(api: Api<number, Request>): readonly Decoded<Request>[] {
    return this.requests.flatMap((frame) => {
      const reader = new Reader(frame);
      const { key, version } = readRequestHeader(reader);
      return key === api.key ? [api.request.decode(version, reader)] : [];
    });
  }

  /** What was produced. */
  get batches(): readonly Uint8Array[] {
    const produced = this.of(produce).flatMap(({ topicData }) => topicData.flatMap(({ partitionData }) => partitionData));
    return produced.flatMap(({ records }) => batchesIn(records ?? new Uint8Array(0)));
  }

  /** What clients were given. */
  get fetchedBatches(): readonly Uint8Array[] {
    return this.answers.flatMap(({ to, frame }) => {
      if (to?.key !== fetch.key) return [];
      const reader = new Reader(frame);
      reader.int32();
      if (responseHeaderVersion(to.key, to.version) === 1) reader.varint();
      const partitions = fetch.response.decode(to.version, reader).responses.flatMap((topic) => topic.partitions);
      return partitions.flatMap(({ records }) => batchesIn(records ?? new Uint8Array(0)));
    });
  }

  close(): void {
    this.#server.close();
  }
}
