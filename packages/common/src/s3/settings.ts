import { S3Error } from './errors.js';

export interface S3Location {
  readonly bucket: string;
  /** Empty, or ends in a slash. */
  readonly prefix: string;
}

export interface S3Settings extends S3Location {
  /** The URL to which a key is appended. It names the bucket, in the host or in the path, and ends in a slash. */
  readonly bucketUrl: string;
  readonly region: string;
  readonly credentials: { readonly accessKeyId: string; readonly secretAccessKey: string; readonly sessionToken?: string };
}

export interface S3Address {
  /** s3://BUCKET or s3://BUCKET/PREFIX */
  readonly url: string;
  /** The default is AWS_ENDPOINT_URL_S3, then AWS_ENDPOINT_URL, then Amazon S3. */
  readonly endpoint?: string | undefined;
  /** The default is AWS_REGION, then AWS_DEFAULT_REGION, then us-east-1. */
  readonly region?: string | undefined;
}

export type Environment = Readonly<Record<string, string | undefined>>;

function parseS3Url(url: string): S3Location {
  const [, bucket, path = ''] = /^s3:\/\/([A-Za-z0-9][\w.-]*)(?:\/(.*))?$/.exec(url) ?? [];
  const folders = path.split('/').filter((folder) => folder !== '');
  if (bucket === undefined || folders.some((folder) => folder === '.' || folder === '..')) {
    throw new S3Error('settings', `"${url}" is not an S3 location; write it as s3://BUCKET/PREFIX`);
  }
  return { bucket, prefix: folders.map((folder) => `${folder}/`).join('') };
}

/** Completes an address from the usual AWS_* variables. Throws an S3Error if something is missing or invalid. */
export function s3SettingsOf(address: S3Address, environment: Environment): S3Settings {
  const location = parseS3Url(address.url);
  const region = address.region || environment['AWS_REGION'] || environment['AWS_DEFAULT_REGION'] || 'us-east-1';
  const endpoint = address.endpoint || environment['AWS_ENDPOINT_URL_S3'] || environment['AWS_ENDPOINT_URL'];
  const server = parseEndpoint(endpoint || `https://s3.${region}.amazonaws.com`);
  const bucketUrl = bucketUrlOf(server, location.bucket, environment['AWS_S3_ADDRESSING_STYLE']);
  return { ...location, bucketUrl, region, credentials: credentialsOf(environment) };
}

function parseEndpoint(endpoint: string): URL {
  if (/^https?:\/\//.test(endpoint) && URL.canParse(endpoint)) return new URL(endpoint);
  throw new S3Error('settings', `the S3 endpoint "${endpoint}" is invalid; write it as https://HOST:PORT or http://HOST:PORT`);
}

function bucketUrlOf(server: URL, bucket: string, style: string | undefined): string {
  // Amazon prefers the bucket in the host name, but its wildcard certificate does not cover a bucket name with dots.
  const prefersVirtualHost = server.hostname.endsWith('.amazonaws.com') && !bucket.includes('.');
  const isVirtualHost = style === 'virtual' || (style !== 'path' && prefersVirtualHost);
  const path = server.pathname.replace(/\/$/, '');
  return isVirtualHost ? `${server.protocol}//${bucket}.${server.host}${path}/` : `${server.origin}${path}/${bucket}/`;
}

function credentialsOf(environment: Environment): S3Settings['credentials'] {
  const { AWS_ACCESS_KEY_ID: accessKeyId, AWS_SECRET_ACCESS_KEY: secretAccessKey, AWS_SESSION_TOKEN: sessionToken } = environment;
  if (!accessKeyId || !secretAccessKey) {
    throw new S3Error('credentials', 'no S3 credentials were found; set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY');
  }
  return { accessKeyId, secretAccessKey, ...(sessionToken ? { sessionToken } : {}) };
}
