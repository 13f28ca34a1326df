// An S3 server on a host of its own, which the shipped S3 client reaches over the simulated network. Like Amazon S3, it never
// loses an object, lists one as soon as it is written, and rejects a request whose time is 15 minutes off.

import { createHash } from 'node:crypto';
import { createServer, type IncomingMessage, type ServerResponse } from 'node:http';
import { Host, Process, scheduler } from './runtime/scheduler.js';

const host = new Host('10.0.0.200');
const port = 9000;
const name = 'bucket';
const skewMsMax = 15 * 60_000;

export const tierPrefix = 'tier';
/** The latest that the fault `late` applies a request. */
export const lateMsMax = 60_000;

/** What can happen to a request. After `late`, the client sees its connection close, and the request is applied afterwards. */
export const requestFates = ['error', 'error-after', 'response-lost', 'response-cut', 'no-response', 'slow', 'late'] as const;

export interface RequestFault {
  readonly fate: (typeof requestFates)[number];
  readonly methods: readonly string[];
  /** The fault hits the URLs that contain this text. */
  readonly path: string;
  readonly probability: number;
}

interface Reply {
  readonly status: number;
  readonly body?: Buffer | string;
}

const errorReply = (status: number, code: string): Reply => ({ status, body: `<Error><Code>${code}</Code></Error>` });

class Bucket {
  readonly host = host;
  readonly endpoint = `http://${host.address}:${port}`;
  readonly faults = new Set<RequestFault>();
  readonly objects = new Map<string, { readonly bytes: Buffer; readonly writtenMs: number }>();
  /** These are called before each PUT and DELETE is applied. They run in the bucket's process, so they must be synchronous. */
  readonly observers: ((method: string, key: string, isAbandoned: boolean) => void)[] = [];
  /** When the last request that is late will have been applied. */
  settledMs = 0;
  #process!: Process;
  #pageSize = 0;

  urlOf(prefix: string): string {
    return `s3://${name}/${prefix}`;
  }

  /** Forgets the previous run, and starts the server. */
  start(seed: number): void {
    for (const table of [this.faults, this.objects]) table.clear();
    [this.observers.length, this.settledMs] = [0, 0];
    this.#process = new Process('bucket', host, seed);
    this.#pageSize = this.#process.random.pick([7, 1000]);
    const onRequest = (request: IncomingMessage, response: ServerResponse) => {
      const parts: Buffer[] = [];
      request.on('data', (part) => parts.push(part));
      request.on('end', () => this.#serve(request, Buffer.concat(parts), response));
    };
    this.#process.after(0, () => createServer(onRequest).listen({ port }, () => undefined));
  }

  keysBelow(prefix: string): string[] {
    return [...this.objects.keys()].filter((key) => key.startsWith(prefix)).sort();
  }

  #serve(request: IncomingMessage, bytes: Buffer, response: ServerResponse): void {
    const { random } = this.#process;
    const { method = '', url = '', socket } = request;
    const hits = ({ methods, path, probability }: RequestFault) =>
      methods.includes(method) && url.includes(path) && random.chance(probability);
    const { fate } = [...this.faults].find(hits) ?? {};
    const send = ({ status, body = '' }: Reply) => {
      const date = new Date(Date.now()).toUTCString();
      response.writeHead(status, { date, 'content-length': body.length });
      if (fate === 'response-cut') response.write(body.slice(0, body.length >> 1), () => socket.destroy());
      else response.end(body);
    };
    if (fate === 'error') return void send(errorReply(503, 'SlowDown'));
    const delayMsMax = fate === 'late' ? random.pick([1000, 10_000, lateMsMax]) : fate === 'slow' ? 6000 : random.pick([2, 30]);
    const delayMs = delayMsMax * random.next();
    this.settledMs = Math.max(this.settledMs, scheduler.nowMs + delayMs);
    if (fate === 'late') socket.destroy();
    this.#process.after(delayMs, () => {
      const reply = this.#apply(request, bytes);
      if (fate === 'response-lost') socket.destroy();
      else if (fate === 'error-after') send(errorReply(500, 'InternalError'));
      else if (fate !== 'no-response' && fate !== 'late') send(reply);
    });
  }

  #apply({ method = '', url = '', headers, socket }: IncomingMessage, bytes: Buffer): Reply {
    const signedMs = Date.parse(`${headers['x-amz-date']}`.replace(/^(....)(..)(..T..)(..)(..Z)$/, '$1-$2-$3:$4:$5'));
    if (!(Math.abs(signedMs - Date.now()) <= skewMsMax)) return errorReply(403, 'RequestTimeTooSkewed');
    const { pathname, searchParams } = new URL(url, this.endpoint);
    const key = decodeURIComponent(pathname.slice(`/${name}/`.length));
    if (method === 'GET') return key === '' ? this.#list(searchParams) : this.#get(key, headers.range);
    if (method === 'PUT' && createHash('md5').update(bytes).digest('base64') !== headers['content-md5'])
      return errorReply(400, 'BadDigest');
    for (const observe of this.observers) observe(method, key, !socket.writable);
    if (method === 'PUT') this.objects.set(key, { bytes, writtenMs: Date.now() });
    else this.objects.delete(key);
    return { status: 200 };
  }

  #get(key: string, range: string | undefined): Reply {
    const { bytes } = this.objects.get(key) ?? {};
    if (bytes === undefined) return errorReply(404, 'NoSuchKey');
    if (range === undefined) return { status: 200, body: bytes };
    const [first = 0, last = 0] = range.slice('bytes='.length).split('-').map(Number);
    return { status: 206, body: bytes.subarray(first, last + 1) };
  }

  #list(query: URLSearchParams): Reply {
    const keys = this.keysBelow(query.get('prefix') ?? '').filter((key) => key > (query.get('continuation-token') ?? ''));
    const page = keys.slice(0, this.#pageSize);
    const entries = page.map((key) => {
      const { bytes, writtenMs = 0 } = this.objects.get(key) ?? {};
      const modified = new Date(writtenMs - (writtenMs % 1000)).toISOString();
      return `<Contents><Key>${key}</Key><Size>${bytes?.length}</Size><LastModified>${modified}</LastModified></Contents>`;
    });
    const more = `<IsTruncated>true</IsTruncated><NextContinuationToken>${page.at(-1)}</NextContinuationToken>`;
    return {
      status: 200,
      body: `<ListBucketResult>${page.length < keys.length ? more : ''}${entries.join('')}</ListBucketResult>`,
    };
  }
}

export const bucket = new Bucket();
