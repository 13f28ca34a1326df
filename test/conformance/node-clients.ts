import { execFile } from 'node:child_process';
import { copyFile } from 'node:fs/promises';
import { basename, join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import { installed } from '../../bench/peers/installed.js';
import { Driver } from '../support/driver.mjs';

const run = promisify(execFile);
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
  const pins = ['package.json', 'package-lock.json'].map((name) => join(folder, '..', source, name));
  return installed(source, pins, async (draft) => {
    for (const pin of pins) await copyFile(pin, join(draft, basename(pin)));
    await run('npm', ['ci', '--ignore-scripts', '--no-audit', '--no-fund'], { cwd: draft });
  });
}
