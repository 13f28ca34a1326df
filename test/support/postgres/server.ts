// Starts the PostgreSQL servers of the tests: the installed version, or version 18 from conda-forge.

import { homedir } from 'node:os';
import { dirname, join } from 'node:path';
import { type CondaPackage, condaProgram } from '../../../bench/peers/conda.js';
import { isAvailable } from '../../../bench/peers/outcome.js';
import { TemporaryPostgres } from '../../../tools/temporary-postgres.js';

export type ServerOptions = NonNullable<Parameters<typeof TemporaryPostgres.start>[0]>;

/** The conda-forge build for linux-64. */
const pinned: CondaPackage = {
  name: 'postgresql',
  version: '18.6',
  build: 'hcb5e64f_3',
  sha256: 'e764d45ed304b00810b66aed3dda1cabfe81e724455ad91217fcb83fc3f9f5c5',
};

/** Installs PostgreSQL 18 on first use, and returns the folder of its programs. */
export function postgres18Programs(): string {
  // Root runs the server as an unprivileged user, which may have no access to the checkout or to root's home.
  const cache = process.getuid?.() === 0 ? '/var/cache' : join(homedir(), '.cache');
  const program = condaProgram(pinned, join(cache, 'millrace-tests', `postgresql-${pinned.version}`));
  if (!isAvailable(program)) throw new Error(`cannot install PostgreSQL 18: ${program.unavailable}`);
  return dirname(program.value);
}

/** Starts a server. With MILLRACE_POSTGRES_18=1, version 18 takes the place of the installed version. */
export function startServer(options: ServerOptions = {}): Promise<TemporaryPostgres> {
  return TemporaryPostgres.start(process.env['MILLRACE_POSTGRES_18'] ? { programs: postgres18Programs(), ...options } : options);
}
