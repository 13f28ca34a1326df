import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { installedNpmPackages } from '../../bench/peers/installed.js';
import { Driver } from '../support/driver.mjs';

const folder = fileURLToPath(new URL('clients', import.meta.url));

/**
 * Starts a driver from clients/, whose packages are pinned by the lock file there. `login` is an optional user name and
 * password.
 */
export async function openNodeClient(program: string, kafka: string, ...login: readonly string[]): Promise<Driver> {
  return new Driver(process.execPath, [join(folder, `${program}.mjs`), await installedPackages('clients'), kafka, ...login]);
}

/** Starts an OpenID Connect provider, which is pinned in oidc/. */
export async function openOidcServer(): Promise<Driver> {
  return new Driver(process.execPath, [join(folder, 'oidc-server.mjs'), await installedPackages('oidc')]);
}

export function installedPackages(source: string): Promise<string> {
  return installedNpmPackages(join(folder, '..', source));
}
