// A small S3 client for backups, tiered storage and Connect's S3 connectors. It signs each request with AWS Signature Version 4,
// and retries temporary failures with backoff. transport.ts sends the requests, and errors.ts decides which failures are
// temporary.

import { createHash } from 'node:crypto';
import type { LookupFunction } from 'node:net';
import { AwsV4Signer } from 'aws4fetch';
import { type Backoff, backoffMs, retry } from '../async.js';
import { systemClock } from '../clock.js';
import { isMissingObject, responseError, S3Error } from './errors.js';
import type { S3Settings } from './settings.js';
import { type HttpResponse, HttpTransport } from './transport.js';

// Reads the two XML documents that the client meets: errors and listings. Their elements have no attributes, and none
// contains another of the same name.

const entities: Readonly<Record<string, string>> = { amp: '&', lt: '<', gt: '>', quot: '"', apos: "'" };

/** The raw content of each element with this name. */
function elementsOf(xml: string, name: string): string[] {
  const [, ...starts] = xml.split(`<${name}>`);
  return starts.flatMap((rest) => rest.split(`</${name}>`, 2).slice(0, -1));
}

/** The text of the first element with this name. */
function textOf(xml: string, name: string): string | undefined {
  return elementsOf(xml, name)[0]?.replace(/&(#?\w+);/g, (reference, entity: string) =>
    entity.startsWith('#') ? String.fromCodePoint(Number(`0${entity.slice(1)}`)) : (entities[entity] ?? reference),
  );
}

function isErrorDocument(body: Buffer): boolean {
  return /^\s*(<\?xml[^>]*>\s*)?<Error[\s>]/.test(body.toString('latin1', 0, 1024));
}

export interface S3Options {
  /** Attempts for each request, including the first. The default is 8, which waits for up to 11 seconds in all. */
  readonly attemptsMax?: number;
  readonly backoff?: Backoff;
  /** An attempt fails when no byte has moved for this long. The default is 30 seconds. */
  readonly idleTimeoutMs?: number;
  /** Called every `stallMs` for as long as a request moves no byte, so that a hung server shows long before the request fails. */
  readonly onStall?: (error: S3Error) => void;
  /** The default is 5 seconds. */
  readonly stallMs?: number;
  /** The time for signatures, which a server rejects if it is 15 minutes off. The default is the system clock. */
  readonly wallMs?: () => number;
  /** Resolves the endpoint's host name. The default is the system's resolver. */
  readonly lookup?: LookupFunction;
  /** Called after every attempt, for metrics and progress. */
  readonly onAttempt?: (method: string, error: S3Error | undefined) => void;
}

export interface Cancellable {
  readonly signal?: AbortSignal | undefined;
}

export interface DownloadOptions extends Cancellable {
  /** Receives the body if that fits. Reusing a buffer saves its page faults, and most garbage collections. */
  readonly into?: Buffer | undefined;
}

export interface ByteRange {
  readonly position: number;
  readonly size: number;
}

export interface ListedObject {
  readonly key: string;
  readonly size: number;
  /** Time since the object was written, by the server's clock and to about a second. */
  readonly ageMs: number;
}

interface S3Request extends DownloadOptions {
  readonly method: 'GET' | 'PUT' | 'DELETE';
  /** Names the request in errors. */
  readonly action: string;
  /** The encoded path and query, relative to the bucket. */
  readonly target: string;
  readonly headers?: Readonly<Record<string, string>>;
  readonly body?: readonly Uint8Array[];
  /** Whether a failed condition is a response instead of an error. */
  readonly isConditional?: boolean;
}

const preconditionFailed = 412;
const signingKeysMax = 16;

/** The operations of a bucket, for code that does not own the connection. */
export type ObjectStore = Pick<S3Client, 'urlOf' | 'put' | 'get' | 'delete' | 'list'>;

/**
 * A client for one prefix of one bucket. All keys are relative to that prefix. Every method throws an S3Error, or the reason of
 * its signal. Objects are small enough for a single PUT, so there are no multipart uploads to abandon.
 */
export class S3Client {
  readonly #settings: S3Settings;
  readonly #options: S3Options;
  readonly #transport: HttpTransport;
  /** Holds one key for each day and secret with which the client was used. */
  readonly #signingKeys = new Map<string, ArrayBuffer>();
  #isClosed = false;

  constructor(settings: S3Settings, options: S3Options = {}) {
    this.#settings = settings;
    this.#options = options;
    const { idleTimeoutMs = 30_000, stallMs = 5000, lookup } = options;
    this.#transport = new HttpTransport(settings.bucketUrl.startsWith('https:'), { idleTimeoutMs, stallMs }, lookup);
  }

  urlOf(key: string): string {
    return `s3://${this.#settings.bucket}/${this.#settings.prefix}${key}`;
  }

  /** Resolves once the server has verified and stored the bytes. Content-MD5 is the only checksum that every server checks. */
  async put(key: string, content: Uint8Array | readonly Uint8Array[], { signal }: Cancellable = {}): Promise<void> {
    const body = content instanceof Uint8Array ? [content] : content;
    await this.#send({ ...this.#objectRequest('PUT', key), headers: contentHeaders(body), body, signal });
  }

  /**
   * Writes the object only if its ETag is `etag`, or, with undefined, only if it does not exist. Returns the new ETag, or
   * undefined if the condition failed. An object that already has these bytes counts as written, because a lost response makes a
   * retry fail the condition.
   */
  async putIf(
    key: string,
    body: readonly Uint8Array[],
    etag: string | undefined,
    { signal }: Cancellable = {},
  ): Promise<string | undefined> {
    const headers = { ...contentHeaders(body), ...(etag === undefined ? { 'if-none-match': '*' } : { 'if-match': etag }) };
    const response = await this.#send({ ...this.#objectRequest('PUT', key), headers, body, signal, isConditional: true });
    if (response.status !== preconditionFailed) return this.#requireEtag(key, response);
    const current = await this.getVersion(key, { signal });
    return current?.body.equals(Buffer.concat(body)) ? current.etag : undefined;
  }

  /** Returns an object with the ETag that `putIf` takes, or undefined if it does not exist. */
  async getVersion(key: string, { signal }: Cancellable = {}): Promise<{ body: Buffer; etag: string } | undefined> {
    const response = await this.#send({ ...this.#objectRequest('GET', key), signal }).catch((error) => {
      if (!isMissingObject(error)) throw error;
    });
    return response ? { body: response.body, etag: this.#requireEtag(key, response) } : undefined;
  }

  async get(
    key: string,
    { range, signal, into }: DownloadOptions & { readonly range?: ByteRange | undefined } = {},
  ): Promise<Buffer> {
    const headers = range === undefined ? {} : { range: `bytes=${range.position}-${range.position + range.size - 1}` };
    const { status, body } = await this.#send({ ...this.#objectRequest('GET', key), headers, signal, into });
    // HTTP allows a server to ignore the range.
    return range === undefined || status === 206 ? body : body.subarray(range.position, range.position + range.size);
  }

  /** Also succeeds if the object does not exist. */
  async delete(key: string, { signal }: Cancellable = {}): Promise<void> {
    await this.#send({ ...this.#objectRequest('DELETE', key), signal }).catch((error) => {
      if (!isMissingObject(error)) throw error;
    });
  }

  /** Yields every object whose key starts with `prefix`. */
  async *list(prefix: string, { signal }: Cancellable = {}): AsyncGenerator<ListedObject> {
    const query = `?list-type=2&prefix=${encode(this.#settings.prefix + prefix)}`;
    const action = `listing ${this.urlOf(prefix)}`;
    let token: string | undefined;
    do {
      const target = token === undefined ? query : `${query}&continuation-token=${encode(token)}`;
      const { body, dateMs } = await this.#send({ method: 'GET', action, target, signal });
      const xml = body.toString();
      const isTruncated = textOf(xml, 'IsTruncated') === 'true';
      token = isTruncated ? textOf(xml, 'NextContinuationToken') : undefined;
      if (!xml.includes('</ListBucketResult>') || (isTruncated && !token)) {
        throw new S3Error('rejected', `${action} returned no valid listing; check that the endpoint is an S3-compatible server`);
      }
      yield* elementsOf(xml, 'Contents').map((entry) => this.#listedObject(entry, dateMs));
    } while (token !== undefined);
  }

  /** Closes the connections. Requests in flight fail. */
  close(): void {
    this.#isClosed = true;
    this.#transport.close();
  }

  #requireEtag(key: string, { etag }: HttpResponse): string {
    if (etag !== undefined) return etag;
    throw new S3Error('rejected', `${this.urlOf(key)} has no ETag; check that the endpoint is an S3-compatible server`);
  }

  #listedObject(entry: string, nowMs: number): ListedObject {
    return {
      key: (textOf(entry, 'Key') ?? '').slice(this.#settings.prefix.length),
      size: Number(textOf(entry, 'Size')),
      ageMs: Math.max(0, nowMs - (Date.parse(textOf(entry, 'LastModified') ?? '') || nowMs)),
    };
  }

  #objectRequest(method: S3Request['method'], key: string): S3Request {
    const target = (this.#settings.prefix + key).split('/').map(encode).join('/');
    return { method, action: `${method} ${this.urlOf(key)}`, target };
  }

  #send(request: S3Request): Promise<HttpResponse> {
    const { attemptsMax = 8, backoff = { initialMs: 100, maxMs: 5000 }, onAttempt } = this.#options;
    const { method, signal } = request;
    const attempt = async () => {
      const outcome = await this.#attempt(request);
      signal?.throwIfAborted();
      onAttempt?.(method, outcome instanceof S3Error ? outcome : undefined);
      if (outcome instanceof S3Error) throw outcome;
      return outcome;
    };
    const delayAfter = (error: unknown, failuresCount: number) =>
      error instanceof S3Error && error.isRetriable && failuresCount + 1 < attemptsMax
        ? backoffMs(backoff, failuresCount)
        : undefined;
    return retry(systemClock, attempt, delayAfter, signal);
  }

  async #attempt(request: S3Request): Promise<HttpResponse | S3Error> {
    const { method, action, target, headers = {}, body = [], signal, into, isConditional } = request;
    const { bucketUrl, region, endpoint } = this.#settings;
    const credentials = await this.#settings.credentials().catch((error: S3Error) => error);
    if (credentials instanceof S3Error) return credentials;
    const { accessKeyId, secretAccessKey, sessionToken } = credentials;
    if (this.#signingKeys.size > signingKeysMax) this.#signingKeys.clear();
    const datetime = new Date((this.#options.wallMs ?? Date.now)()).toISOString().replace(/[-:]|\.\d+/g, '');
    const signing = {
      accessKeyId,
      secretAccessKey,
      ...(sessionToken && { sessionToken }),
      service: 's3',
      region,
      datetime,
      cache: this.#signingKeys,
    };
    const signed = await new AwsV4Signer({ ...signing, method, url: bucketUrl + target, headers }).sign();
    if (this.#isClosed) throw new S3Error('unreachable', `${action} was cancelled because the S3 client is closed`);
    try {
      const response = await this.#transport.send({
        method,
        url: signed.url,
        headers: Object.fromEntries(signed.headers),
        body,
        signal,
        into,
        onStall: () =>
          this.#options.onStall?.(
            new S3Error('stalled', `${action} is stalled: ${endpoint} moves no data; check the object store and the network`),
          ),
      });
      if (response.status < 300 && !isErrorDocument(response.body)) return response;
      if (isConditional && response.status === preconditionFailed) return response;
      const xml = response.body.toString('utf8', 0, 4096);
      return responseError(action, response.status, textOf(xml, 'Code'), textOf(xml, 'Message'));
    } catch (error) {
      const { message, code } = error as NodeJS.ErrnoException;
      const problem = `cannot reach ${signed.url.origin} (${message || code})`;
      return new S3Error('unreachable', `${action} failed: ${problem}; check the endpoint and the network`);
    }
  }
}

function contentHeaders(body: readonly Uint8Array[]): Record<string, string> {
  const md5 = body.reduce((hash, part) => hash.update(part), createHash('md5'));
  const size = body.reduce((sum, part) => sum + part.length, 0);
  return { 'content-md5': md5.digest('base64'), 'content-length': `${size}`, 'content-type': 'application/octet-stream' };
}

/** Percent-encodes as RFC 3986 does, which is the form that is signed. */
function encode(text: string): string {
  return encodeURIComponent(text).replace(/[!'()*]/g, (character) => `%${character.charCodeAt(0).toString(16).toUpperCase()}`);
}
