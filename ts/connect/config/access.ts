// The operator's limits on what connectors may read, write and connect to. They restrain configurations, not the code of plugins.

import { readlink, realpath } from 'node:fs/promises';
import { basename, dirname, join, resolve } from 'node:path';
import type { Access } from '../api/connector.js';
import { wildcardPattern } from './patterns.js';

/** An empty or absent list allows everything, except for paths on a secured cluster. */
export interface AccessLimits {
  readonly paths?: readonly string[];
  readonly variables?: readonly string[];
  readonly hosts?: readonly string[];
  /** The files with the worker's own credentials, which are never allowed. */
  readonly privateFiles?: readonly string[];
}

export class AccessPolicy implements Access {
  readonly #limits: AccessLimits;
  readonly #isSecured: () => boolean;

  /** On a secured cluster, files are denied unless they are listed: writing one could take over the worker's host. */
  constructor(limits: AccessLimits = {}, isSecured = () => false) {
    this.#isSecured = isSecured;
    this.#limits = limits;
  }

  async path(path: string): Promise<string> {
    const { paths = [], privateFiles = [] } = this.#limits;
    const real = await resolveLinks(path);
    // /proc/self/environ would bypass the limits on variables.
    if (await isInside(real, ['/proc', ...privateFiles])) throw new Error(`${path} is private to the worker`);
    if ((paths.length === 0 && !this.#isSecured()) || (await isInside(real, paths))) return real;
    throw new Error(`${path} is outside the directories that the worker allows; see its --allow-path option`);
  }

  host(host: string): void {
    const allowed = this.#limits.hosts?.map((pattern) => pattern.toLowerCase());
    if (!isListed(host.toLowerCase(), allowed))
      throw new Error(`the worker does not allow the host ${host}; see its --allow-host option`);
  }

  variable(name: string): string {
    if (name.startsWith('MILLRACE_')) throw new Error(`the variable ${name} is private to the worker`);
    if (!/^\w+$/.test(name) || !isListed(name, this.#limits.variables))
      throw new Error(`the worker does not allow the variable ${name}; see its --allow-env option`);
    const value = process.env[name];
    if (typeof value !== 'string') throw new Error(`the variable ${name} is not set in the worker's environment`);
    return value;
  }
}

function isListed(name: string, patterns: readonly string[] = []): boolean {
  return patterns.length === 0 || patterns.some((pattern) => wildcardPattern(pattern).test(name));
}

async function isInside(path: string, roots: readonly string[]): Promise<boolean> {
  const realRoots = await Promise.all(roots.map(resolveLinks));
  return realRoots.some((root) => path === root || path.startsWith(join(root, '/')));
}

/** Like realpath, also for a file that does not exist yet. A dangling link is rejected, because writing would create its target. */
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
