import { existsSync, readdirSync } from 'node:fs';
import { join } from 'node:path';

const debianFolder = '/usr/lib/postgresql';

/** Returns the path of a PostgreSQL program. Debian keeps the server's programs out of PATH, in one folder per version. */
export function postgresProgram(name: string, folder = process.env['MILLRACE_POSTGRES_BIN']): string {
  const versions = existsSync(debianFolder) ? readdirSync(debianFolder).sort((a, b) => Number(b) - Number(a)) : [];
  const newest = versions.map((version) => join(debianFolder, version, 'bin')).find((bin) => existsSync(join(bin, 'initdb')));
  return join(folder ?? newest ?? '', name);
}
