import { createServer, type Server, type Socket } from 'node:net';
import type { Api } from '@millrace/protocol/kafka/api';
import type { Decoded, Fields } from '@millrace/protocol/kafka/field';
import { type RequestHeader, readRequestHeader, responseHeaderVersion } from '@millrace/protocol/kafka/frames';
import { Reader } from '@millrace/protocol/kafka/reader';
import { produce } from '@millrace/protocol/kafka/schema/00-produce';
import { fetch } from '@millrace/protocol/kafka/schema/01-fetch';
import { FrameStream } from '../support/kafka/frame-stream.js';
import { connectTo } from '../support/kafka/socket.js';
import { batchesIn } from './kafka-clients.js';

/** A TCP proxy that records the traffic between clients and a node that advertises the proxy's port. */
export class Wiretap {
  /** Request frames, without their size prefixes. */
  readonly requests: Uint8Array[] = [];
  /** Response frames, each with the header of its request. */
  readonly responses: { readonly to: RequestHeader | undefined; readonly frame: Uint8Array }[] = [];
  readonly address: string;
  target = '';
  /** Overrides the maximum version of an API that is advertised to clients. */
  readonly maxVersions = new Map<Api, number>();
  readonly #server: Server;

  private constructor(server: Server) {
    const address = server.address();
    this.address = `127.0.0.1:${typeof address === 'object' ? address?.port : 0}`;
    this.#server = server.on('connection', (client) => void this.#proxy(client));
  }

  static async open(): Promise<Wiretap> {
    const server = createServer({ pauseOnConnect: true });
    await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve));
    return new Wiretap(server);
  }

  async #proxy(client: Socket): Promise<void> {
    const node = await connectTo(this.target).catch(() => undefined);
    if (node === undefined) {
      client.destroy();
      return;
    }
    const [requests, responses] = [new FrameStream(), new FrameStream()];
    const headers = new Map<number, RequestHeader>();
    // A killed node resets its connections, so the proxy does the same.
    node.on('close', () => client.destroy());
    client.on('error', () => node.destroy());
    client.on('data', (chunk: Buffer) => {
      for (const frame of requests.push(chunk)) {
        const header = readRequestHeader(new Reader(frame));
        headers.set(header.correlationId, header);
        this.requests.push(frame);
      }
    });
    node.on('data', (chunk: Buffer) => {
      for (const frame of responses.push(chunk)) this.responses.push({ to: headers.get(new Reader(frame).int32()), frame });
    });
    client.pipe(node);
    node.on('data', (chunk: Buffer) => client.write(this.#capVersions(chunk))).on('end', () => client.end());
    client.resume();
  }

  /**
   * Rewrites the maximum versions in an ApiVersions response. That response arrives in one chunk, and each API's version
   * range follows its key.
   */
  #capVersions(chunk: Buffer): Buffer {
    for (const [{ key, advertised }, maxVersions] of this.maxVersions) {
      const row = Buffer.from(Uint16Array.of(key, ...advertised).buffer).swap16();
      const at = chunk.indexOf(row);
      if (at >= 0) chunk.writeInt16BE(maxVersions, at + 4);
    }
    return chunk;
  }

  /** The keys of the APIs that clients have requested. */
  get requestedApiKeys(): ReadonlySet<number> {
    return new Set(this.requests.map((frame) => readRequestHeader(new Reader(frame)).key));
  }

  /** Returns the decoded requests of one API. */
  of<Request extends Fields>(api: Api<number, Request>): readonly Decoded<Request>[] {
    return this.requests.flatMap((frame) => {
      const reader = new Reader(frame);
      const { key, version } = readRequestHeader(reader);
      return key === api.key ? [api.request.decode(version, reader)] : [];
    });
  }

  /** The batches that clients produced. */
  get batches(): readonly Uint8Array[] {
    const produced = this.of(produce).flatMap(({ topicData }) => topicData.flatMap(({ partitionData }) => partitionData));
    return produced.flatMap(({ records }) => batchesIn(records ?? new Uint8Array(0)));
  }

  /** The batches that clients received in fetch responses. */
  get fetchedBatches(): readonly Uint8Array[] {
    return this.responses.flatMap(({ to, frame }) => {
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
