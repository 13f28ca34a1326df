// What the worker's operator lets connectors read, write and connect to. It limits what a configuration can do. It is not a
// sandbox for the code of plugins.

import { lookup } from 'node:dns';
import { readlink, realpath } from 'node:fs/promises';
import type { LookupFunction } from 'node:net';
import { basename, dirname, join, resolve } from 'node:path';
import type { Access } from '../api/connector.js';
import { wildcardPattern } from '../config/patterns.js';
import { NotGrantedError } from '../errors.js';
import { checkHost, parseHostGrant } from './hosts.js';

/**
 * Each grant is `VALUE` for all connectors, `CONNECTOR=VALUE` for those whose name matches, or `User:NAME=VALUE` for those of one
 * owner. A secured cluster allows only what is granted. Without security, an empty list allows everything.
 */
export interface AccessLimits {
  readonly paths?: readonly string[];
  /** Files that settings may refer to, but that connectors cannot open. */
  readonly secretPaths?: readonly string[];
  readonly variables?: readonly string[];
  readonly hosts?: readonly string[];
  /** The S3 buckets for which connectors may use the worker's own AWS credentials. */
  readonly buckets?: readonly string[];
  /** The files with the worker's own credentials, which are never allowed. */
  readonly privateFiles?: readonly string[];
}

interface Grantee {
  readonly connector: string;
  /** The principal that owns the connector. It is undefined on a cluster without security. */
  readonly owner?: string | undefined;
  /**
   * Called with the kind of each missing grant, such as `--allow-host`. The denied value is left out, because it could be part of
   * a secret.
   */
  readonly onDenied?: (grant: string) => void;
}

function splitGrant(grant: string): { readonly scope: string; readonly value: string } {
  // The name of a certificate's principal contains equal signs, and so can a path.
  const index = grant.startsWith('User:') ? grant.lastIndexOf('=') : /^[\w.*?-]+=/.test(grant) ? grant.indexOf('=') : -1;
  return { scope: index < 0 ? '*' : grant.slice(0, index), value: grant.slice(index + 1) };
}

/** Throws if a grant is malformed. */
export function checkLimits({ hosts = [], paths = [], secretPaths = [], variables = [] }: AccessLimits): void {
  for (const grant of hosts) parseHostGrant(splitGrant(grant).value);
  // An empty path, as from an unset shell variable, would grant the working directory.
  const empty = [...paths, ...secretPaths, ...variables].find((grant) => splitGrant(grant).value === '');
  if (empty !== undefined) throw new Error(`the grant "${empty}" names no directory or variable`);
}

/** Decides which hosts, environment variables and other resources of the worker one connector may use. */
export class AccessPolicy implements Access {
  readonly #limits: AccessLimits;
  readonly #grantee: Grantee;

  constructor(limits: AccessLimits = {}, grantee: Grantee = { connector: 'NAME' }) {
    this.#limits = limits;
    this.#grantee = grantee;
  }

  get isSecured(): boolean {
    return this.#grantee.owner !== undefined;
  }

  path(path: string): Promise<string> {
    return this.#pathUnder(path, this.#granted(this.#limits.paths), 'allow-path');
  }

  /** Like `path`, for the file that a `${file:…}` reference names. */
  secretPath(path: string): Promise<string> {
    const { paths, secretPaths = [] } = this.#limits;
    const granted = this.#granted(paths);
    return this.#pathUnder(path, granted && [...granted, ...(this.#granted(secretPaths) ?? [])], 'allow-secrets');
  }

  host(host: string, port?: number): LookupFunction {
    const granted = this.#granted(this.#limits.hosts);
    if (granted === undefined) return lookup as LookupFunction;
    return checkHost(granted.map(parseHostGrant), host, port, (denied, reason) => {
      const address = port === undefined ? denied : `${denied.includes(':') ? `[${denied}]` : denied}:${port}`;
      return this.#deny('host', address, 'allow-host', reason);
    });
  }

  bucket(name: string): void {
    if (this.#granted(this.#limits.buckets)?.some((pattern) => wildcardPattern(pattern).test(name)) ?? true) return;
    throw this.#deny('bucket', name, 'allow-bucket', "without an access key the worker's credentials would be used, but ");
  }

  variable(name: string): string {
    if (name.startsWith('MILLRACE_')) throw this.#private(`the variable ${name}`);
    const isGranted = this.#granted(this.#limits.variables)?.some((pattern) => wildcardPattern(pattern).test(name)) ?? true;
    if (!/^\w+$/.test(name) || !isGranted) throw this.#deny('variable', name, 'allow-env');
    const value = process.env[name];
    if (typeof value !== 'string') throw new Error(`the variable ${name} is not set in the worker's environment`);
    return value;
  }

  async #pathUnder(path: string, roots: readonly string[] | undefined, option: string): Promise<string> {
    const denial = () => this.#deny('path', path, option);
    const real = await resolveLinks(path).catch((error: unknown) => {
      // Outside the granted directories, report a denial instead. The original error would reveal which files exist there.
      throw roots === undefined ||
        isUnder(
          resolve(path),
          roots.map((root) => resolve(root)),
        )
        ? error
        : denial();
    });
    // /proc/self/environ would bypass the limits on variables.
    if (await isInside(real, ['/proc', ...(this.#limits.privateFiles ?? [])])) throw this.#private(path);
    if (roots === undefined || (await isInside(real, roots))) return real;
    throw denial();
  }

  /** The values that apply to this connector, or undefined if everything is allowed. */
  #granted(grants: readonly string[] = []): readonly string[] | undefined {
    if (grants.length === 0 && !this.isSecured) return undefined;
    const { connector, owner } = this.#grantee;
    const applies = (scope: string) =>
      scope.startsWith('User:') ? scope === owner : scope === '*' || wildcardPattern(scope).test(connector);
    return grants.map(splitGrant).flatMap(({ scope, value }) => (applies(scope) ? [value] : []));
  }

  #deny(kind: string, value: string, option: string, reason = ''): Error {
    const { connector, owner = connector, onDenied } = this.#grantee;
    onDenied?.(`--${option}`);
    return new NotGrantedError(
      `${reason}the ${kind} ${value} is not granted to this connector; start the workers with --${option} '${owner}=${value}'`,
    );
  }

  #private(subject: string): Error {
    this.#grantee.onDenied?.("the worker's credentials");
    return new NotGrantedError(`${subject} is private to the worker`);
  }
}

function isUnder(path: string, roots: readonly string[]): boolean {
  return roots.some((root) => path === root || path.startsWith(join(root, '/')));
}

async function isInside(path: string, roots: readonly string[]): Promise<boolean> {
  return isUnder(path, await Promise.all(roots.map(resolveLinks)));
}

/**
 * Like realpath, also for a file that does not exist yet. A dangling link is rejected, because writing would create its target.
 */
async function resolveLinks(path: string): Promise<string> {
  const absolute = resolve(path);
  try {
    return await realpath(absolute);
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code !== 'ENOENT') throw error;
  }
  const directory = await resolveLinks(dirname(absolute));
  const target = await readlink(absolute).catch(() => undefined);
  if (target === undefined) return join(directory, basename(absolute));
  throw Object.assign(new Error(`${path} is a link to ${target}, which does not exist`), { code: 'ENOENT' });
}
