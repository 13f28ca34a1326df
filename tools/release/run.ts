import { execFileSync } from 'node:child_process';
import { root } from '#paths';

/** A failure that the user can fix. Only its message is shown. */
export class PackagingError extends Error {}

/** Runs a tool to its end and returns its stdout. */
export function run(command: string, args: readonly string[], variables: NodeJS.ProcessEnv = {}): string {
  const env = { ...process.env, ...variables };
  try {
    return execFileSync(command, args, {
      cwd: root,
      env,
      encoding: 'utf8',
      maxBuffer: 64 << 20,
      stdio: ['ignore', 'pipe', 'pipe'],
    });
  } catch (error) {
    const { code, message, stdout } = error as NodeJS.ErrnoException & { readonly stdout?: string };
    throw new PackagingError(
      code === 'ENOENT' ? `${command} is not installed, and packaging needs it` : `${message}${stdout ?? ''}`,
    );
  }
}
