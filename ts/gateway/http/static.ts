import type { ConsoleAddress } from '@millrace/protocol/admin/generated/api';
import type { HttpRequest, HttpResponse } from './message.js';
import type { StaticFiles } from './ports.js';

const types: Readonly<Record<string, string>> = {
  html: 'text/html; charset=utf-8',
  js: 'text/javascript; charset=utf-8',
  css: 'text/css; charset=utf-8',
  json: 'application/json; charset=utf-8',
  svg: 'image/svg+xml',
  png: 'image/png',
  ico: 'image/x-icon',
  woff2: 'font/woff2',
  wasm: 'application/wasm',
  txt: 'text/plain; charset=utf-8',
};

/** In order of preference: the encoding that compresses best comes first. */
const encodings = [
  { name: 'br', suffix: '.br' },
  { name: 'gzip', suffix: '.gz' },
];

type Fallbacks = readonly Pick<ConsoleAddress, 'origin'>[];

/**
 * The console, the built-in web UI, loads resources from its own origin only. It may also connect to `fallbacks`, the other
 * nodes that it can fail over to.
 */
const contentSecurityPolicy = (fallbacks: Fallbacks) =>
  [
    "default-src 'self'",
    // The zstd codec is WebAssembly. This does not allow `eval`.
    "script-src 'self' 'wasm-unsafe-eval'",
    "style-src 'self' 'unsafe-inline'",
    "img-src 'self' data:",
    ["connect-src 'self'", ...fallbacks.flatMap(({ origin }) => [origin, origin.replace('http', 'ws')])].join(' '),
    "object-src 'none'",
    "base-uri 'none'",
    "frame-ancestors 'none'",
  ].join('; ');

/** Serves a static file. Returns `undefined` if there is none at the request's path. */
export function staticFile(files: StaticFiles, request: HttpRequest, fallbacks: () => Fallbacks): HttpResponse | undefined {
  const path = request.path === '/' ? '/index.html' : request.path;
  if (!/^(\/[\w-][\w.-]*)+$/.test(path)) return undefined;
  const accepted = acceptedEncodings(request.header('accept-encoding'));
  const encoding = encodings.find(({ name, suffix }) => accepted.has(name) && files.find(path + suffix) !== undefined);
  const file = files.find(path + (encoding?.suffix ?? ''));
  if (file === undefined) return undefined;
  const extension = path.slice(path.lastIndexOf('.') + 1);
  const headers = {
    'content-type': types[extension] ?? 'application/octet-stream',
    etag: file.etag,
    // The CORS headers depend on the origin.
    vary: 'accept-encoding, origin',
    ...(extension === 'html' ? { 'content-security-policy': contentSecurityPolicy(fallbacks()) } : {}),
  };
  const known = request.header('if-none-match').split(',');
  if (known.some((tag) => tag.trim().replace(/^W\//, '') === file.etag)) return { status: 304, headers, body: '' };
  return { status: 200, headers: { ...headers, ...(encoding && { 'content-encoding': encoding.name }) }, body: file.bytes };
}

/** The encodings that an Accept-Encoding header names with a weight above 0. */
function acceptedEncodings(header: string): ReadonlySet<string | undefined> {
  const entries = header.split(',').map((entry) => entry.toLowerCase().replaceAll(' ', '').split(';q='));
  return new Set(entries.filter(([, weight = '1']) => Number(weight) > 0).map(([name]) => name));
}
