import { execFileSync, type StdioOptions } from 'node:child_process';
import { stripVTControlCharacters } from 'node:util';

interface Options {
  readonly cwd?: string;
  readonly secondsMax: number;
}

/** Runs a tool to completion. Returns a one-line error message if it failed. */
export function runTool(file: string, args: readonly string[], { cwd, secondsMax }: Options): string | undefined {
  try {
    const stdio: StdioOptions = ['ignore', 'pipe', 'pipe'];
    execFileSync(file, args, { cwd, timeout: secondsMax * 1000, stdio, encoding: 'utf8' });
    return undefined;
  } catch (error) {
    const { code, stderr, stdout, message } = error as NodeJS.ErrnoException & { stderr?: string; stdout?: string };
    if (code === 'ENOENT') return `${file} is not installed`;
    const output = stripVTControlCharacters(`${stdout ?? ''}\n${stderr ?? ''}`);
    const lastLine = output.trim().split('\n').at(-1);
    return `${file} ${args[0] ?? ''} failed: ${lastLine === undefined || lastLine === '' ? message : lastLine}`;
  }
}
