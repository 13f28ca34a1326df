// Turns a location such as s3://BUCKET/PREFIX and the AWS_* environment variables into the settings of an `S3Client`: the
// endpoint, the region, the bucket's URL and the credentials. It also keeps this process's credentials from being sent to an
// endpoint that a user has chosen.

import { type CredentialSource, credentialsIn, type Environment, type S3Credentials, standardChain } from './credentials.js';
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
  /** The URL of the server, without a final slash. */
  readonly endpoint: string;
  readonly credentials: CredentialSource;
}

export interface S3Address {
  /** s3://BUCKET or s3://BUCKET/PREFIX */
  readonly url: string;
  /** The default is AWS_ENDPOINT_URL_S3, then AWS_ENDPOINT_URL, then Amazon S3. */
  readonly endpoint?: string | undefined;
  /** The default is AWS_REGION, then AWS_DEFAULT_REGION, then us-east-1. */
  readonly region?: string | undefined;
}

/** Decides which credentials sign the requests. */
export interface S3Access {
  /** Credentials that came with the address. They are used instead of those of this process. */
  readonly credentials?: S3Credentials | undefined;
  /** The endpoints that the operator of this process has named, besides Amazon S3 and the one in the environment. */
  readonly trustedEndpoints?: readonly (string | undefined)[];
  /** Whether any other endpoint may get requests that are signed with the long-term key in the environment. */
  readonly signsForAnyEndpoint?: boolean;
}

function parseS3Url(url: string): S3Location {
  const [, bucket, path = ''] = /^s3:\/\/([A-Za-z0-9][\w.-]*)(?:\/(.*))?$/.exec(url) ?? [];
  const folders = path.split('/').filter((folder) => folder !== '');
  if (bucket === undefined || folders.some((folder) => folder === '.' || folder === '..')) {
    throw new S3Error('settings', `"${url}" is not an S3 location; write it as s3://BUCKET/PREFIX`);
  }
  return { bucket, prefix: folders.map((folder) => `${folder}/`).join('') };
}

/** The endpoint and the region, as far as the address or the environment names them. */
export function serverOf({ endpoint, region }: Omit<S3Address, 'url'>, environment: Environment): Omit<S3Address, 'url'> {
  return {
    endpoint: endpoint || environment['AWS_ENDPOINT_URL_S3'] || environment['AWS_ENDPOINT_URL'] || undefined,
    region: region || environment['AWS_REGION'] || environment['AWS_DEFAULT_REGION'] || undefined,
  };
}

/**
 * Completes an address from the usual AWS_* variables. Throws an S3Error if something is missing or invalid.
 *
 * The address may come from a user who must not obtain the credentials of this process. An endpoint that is not trusted therefore
 * never gets a session token or anything from the standard chain. A signature alone is harmless, because it is valid for one
 * host.
 */
export function s3SettingsOf(address: S3Address, environment: Environment, access: S3Access = {}): S3Settings {
  const location = parseS3Url(address.url);
  const { region, server } = resolveServer(address, environment);
  const endpoint = withoutFinalSlash(server);
  const bucketUrl = bucketUrlOf(server, location.bucket, environment['AWS_S3_ADDRESSING_STYLE']);
  const isTrusted = isTrustedEndpoint(address, environment, access);
  const keys = access.credentials ?? credentialsIn(environment);
  const sendsOnlySignatures = access.signsForAnyEndpoint === true && keys !== undefined && keys.sessionToken === undefined;
  if (!isTrusted && access.credentials === undefined && !sendsOnlySignatures) {
    throw new S3Error(
      'credentials',
      `the credentials of this host are not used for ${endpoint}, because its operator has not named that endpoint; ` +
        'give an access key with the request, or set AWS_ENDPOINT_URL to the endpoint on this host',
    );
  }
  return { ...location, bucketUrl, region, endpoint, credentials: keys === undefined ? standardChain : async () => keys };
}

/** Whether the endpoint is Amazon S3, or one that the operator of this process has named. */
export function isTrustedEndpoint(address: Omit<S3Address, 'url'>, environment: Environment, access: S3Access): boolean {
  const { amazon, server } = resolveServer(address, environment);
  const trusted = [amazon, serverOf({}, environment).endpoint, ...(access.trustedEndpoints ?? [])];
  return trusted.some((each) => isSameEndpoint(each, server.href));
}

export function isSameEndpoint(first: string | undefined, second: string): boolean {
  const [a, b] = [first ?? '', second].map((each) => URL.canParse(each) && withoutFinalSlash(new URL(each)));
  return a !== false && a === b;
}

function resolveServer(address: Omit<S3Address, 'url'>, environment: Environment) {
  const { endpoint, region = 'us-east-1' } = serverOf(address, environment);
  // The region becomes part of Amazon's host name.
  if (!/^[\w-]{1,64}$/.test(region)) throw new S3Error('settings', `the region "${region}" is invalid; write it like eu-west-1`);
  const amazon = `https://s3.${region}.amazonaws.com`;
  return { region, amazon, server: parseEndpoint(endpoint ?? amazon) };
}

const withoutFinalSlash = ({ origin, pathname }: URL) => origin + pathname.replace(/\/$/, '');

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
