// The HTTP sink connector. It sends records to a URL as JSON, one request at a time, and retries timeouts and server errors. A
// "grant" below is the operator's permission to reach a host, given to the worker with `--allow-host`.

import {
  Agent as HttpAgent,
  request as httpRequest,
  type IncomingMessage,
  validateHeaderName,
  validateHeaderValue,
} from 'node:http';
import { Agent as HttpsAgent, request as httpsRequest } from 'node:https';
import type { LookupFunction } from 'node:net';
import { backoffMs } from '@millrace/common/async';
import { type ConfigOf, field } from '../api/config.js';
import type { Access } from '../api/connector.js';
import type { SinkRecord } from '../api/records.js';
import { defineSink, type SinkBatch, type SinkContext, type SinkTask } from '../api/sink.js';
import { stringifyJson } from '../data/json.js';
import { messageOf, NotGrantedError } from '../errors.js';
import { checkUrl } from '../security/hosts.js';
import { contentField, contentOf } from './record-format.js';

const settings = {
  url: field.secret('Where the records are sent. It is hidden, because it may hold a token. Redirects are not followed.', {
    check: (url) => (/^https?:\/\//.test(url) && URL.canParse(url) ? undefined : 'must be an http:// or https:// URL'),
  }),
  method: field.choice('The HTTP method.', ['POST', 'PUT', 'PATCH'], { default: 'POST' }),
  headers: field.secret('Request headers, as "Name: value" with | between them.', {
    default: '',
    check: (text) => void parseHeaders(text),
  }),
  format: field.choice(
    'The body: a JSON array, one JSON value on each line, or one JSON value in each request.',
    ['array', 'ndjson', 'single'],
    { default: 'array' },
  ),
  content: contentField,
  'batch.size': field.integer('The most records in one request.', { default: 500, min: 1, max: 100_000 }),
  'request.timeout.ms': field.integer('How long a request may take.', { default: 30_000, min: 1, max: 600_000 }),
  'max.retries': field.integer('How often a request is repeated before the task fails and restarts.', { default: 5, min: 0 }),
};

/**
 * The statuses that mean a bad record. Counting others, such as 401 and 404, would send every record to the dead-letter topic.
 */
const badRecordStatuses = [400, 413, 422];
const retryBackoff = { initialMs: 200, maxMs: 60_000 };
const idleTimeoutMs = 5_000;
const responseLengthMax = 16 * 1024;

interface Outcome {
  /** The HTTP status, or 0 if there was no response. */
  readonly status: number;
  readonly description: string;
  readonly retryAfterMs: number;
}

export const httpSink = defineSink({
  name: 'http-sink',
  description: 'Sends records to a URL as JSON, in order and at least once.',
  config: settings,
  defaults: { 'key.converter': 'string' },
  validate({ config, access }) {
    try {
      checkDestination(access, config);
      return {};
    } catch (error) {
      return { url: messageOf(error) };
    }
  },
  open: (context) => new HttpSinkTask(context),
});

/** Checks the grants for the URL and for any Host header, which can select another site at the same address. */
function checkDestination(access: Access, config: ConfigOf<typeof settings>): LookupFunction {
  const url = new URL(config.url);
  const { host } = parseHeaders(config.headers);
  if (host !== undefined) checkUrl(access, new URL(`${url.protocol}//${host}`));
  return checkUrl(access, url);
}

class HttpSinkTask implements SinkTask {
  readonly #context: SinkContext<ConfigOf<typeof settings>>;
  readonly #url: URL;
  /** This task's own connection pool. A shared one would reuse connections that were made under another connector's grants. */
  readonly #agent: HttpAgent;
  readonly #headers: Readonly<Record<string, string>>;

  constructor(context: SinkContext<ConfigOf<typeof settings>>) {
    const { url, format, headers } = context.config;
    this.#context = context;
    this.#url = new URL(url);
    this.#headers = {
      'content-type': format === 'ndjson' ? 'application/x-ndjson' : 'application/json',
      ...parseHeaders(headers),
    };
    const options = { keepAlive: true, timeout: idleTimeoutMs, lookup: checkDestination(context.access, context.config) };
    this.#agent = this.#url.protocol === 'https:' ? new HttpsAgent(options) : new HttpAgent(options);
  }

  async close(): Promise<void> {
    this.#agent.destroy();
  }

  async write({ records }: SinkBatch): Promise<void> {
    const { config } = this.#context;
    const count = config.format === 'single' ? 1 : config['batch.size'];
    for (let start = 0; start < records.length; start += count) await this.#deliver(records.slice(start, start + count));
  }

  /** Sends records. If the server rejects them, this sends each half in turn, until it has found the bad records. */
  async #deliver(records: readonly SinkRecord[]): Promise<void> {
    const { status, description } = await this.#sendWithRetries(records);
    if (status >= 200 && status < 300) return this.#context.heartbeat();
    if (!badRecordStatuses.includes(status)) throw new Error(description);
    if (records.length === 1) return this.#context.reject(records[0] as SinkRecord, new Error(description));
    const half = Math.ceil(records.length / 2);
    await this.#deliver(records.slice(0, half));
    await this.#deliver(records.slice(half));
  }

  async #sendWithRetries(records: readonly SinkRecord[]): Promise<Outcome> {
    const { config } = this.#context;
    const items = records.map((record) => stringifyJson(contentOf(record, config.content)));
    const body = config.format === 'array' ? `[${items.join(',')}]` : `${items.join('\n')}\n`;
    for (let attempt = 0; ; attempt++) {
      const outcome = await this.#send(body);
      const isTransient = [0, 408, 429].includes(outcome.status) || outcome.status >= 500;
      if (!isTransient || attempt >= config['max.retries']) return outcome;
      await this.#context.backOff(Math.max(outcome.retryAfterMs, backoffMs(retryBackoff, attempt)));
    }
  }

  async #send(body: string): Promise<Outcome> {
    const { config, signal } = this.#context;
    const { method, 'request.timeout.ms': timeoutMs } = config;
    const { protocol, host } = this.#url;
    const request = (protocol === 'https:' ? httpsRequest : httpRequest)(this.#url, {
      method,
      headers: this.#headers,
      signal,
      agent: this.#agent,
    });
    const timer = setTimeout(() => request.destroy(new Error(`no response within ${timeoutMs} ms`)), timeoutMs);
    try {
      const response = await new Promise<IncomingMessage>((resolve, reject) =>
        request.on('response', resolve).on('error', reject).end(body),
      );
      const status = response.statusCode ?? 0;
      const retryAfterMs = Math.min(retryBackoff.maxMs, 1000 * Number(response.headers['retry-after']) || 0);
      return { status, retryAfterMs, description: `${host} responded with HTTP ${status}: ${await readStart(response)}` };
    } catch (error) {
      if (error instanceof NotGrantedError) throw error;
      return { status: 0, retryAfterMs: 0, description: `the request to ${host} failed: ${messageOf(error)}` };
    } finally {
      clearTimeout(timer);
    }
  }
}

async function readStart(response: IncomingMessage): Promise<string> {
  let text = '';
  for await (const chunk of response.setEncoding('utf8')) {
    text += chunk;
    if (text.length >= responseLengthMax) break;
  }
  return text.slice(0, responseLengthMax);
}

function parseHeaders(text: string): Readonly<Record<string, string>> {
  const items = text.split(/[|\n]/).filter((item) => item.trim() !== '');
  return Object.fromEntries(items.map(parseHeader));
}

function parseHeader(item: string): readonly [string, string] {
  const [, name = '', value = ''] = /^([^:]+):\s*(\S.*)?$/.exec(item.trim()) ?? [];
  try {
    validateHeaderName(name);
    validateHeaderValue(name, value);
  } catch {
    throw new Error('must be headers such as "Authorization: Bearer TOKEN | X-Source: millrace"');
  }
  return [name.toLowerCase(), value];
}
