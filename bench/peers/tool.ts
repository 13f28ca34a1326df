import { execFileSync, type StdioOptions } from 'node:child_process';
import { stripVTControlCharacters } from 'node:util';
import { isAvailable, type Peer } from './outcome.js';

interface Options {
  readonly cwd?: string;
  readonly secondsMax: number;
}

/** Runs a tool to completion. Returns a one-line error message if it failed. */
export function runTool(file: string, args: readonly string[], options: Options): string | undefined {
  const outcome = captureTool(file, args, options);
  return isAvailable(outcome) ? undefined : outcome.unavailable;
}

const versionSecondsMax = 10;

/** Extracts a tool's version from output such as "Redis server v=7.0.15 …" or "Version 1.7.1 (…". */
export function toolVersion(file: string, option: string): Peer<string> {
  const outcome = captureTool(file, [option], { secondsMax: versionSecondsMax });
  return isAvailable(outcome) ? { value: /\d+(\.\d+)+/.exec(outcome.value)?.[0] ?? 'of unknown version' } : outcome;
}

function captureTool(file: string, args: readonly string[], { cwd, secondsMax }: Options): Peer<string> {
  try {
    const stdio: StdioOptions = ['ignore', 'pipe', 'pipe'];
    return { value: execFileSync(file, args, { cwd, timeout: secondsMax * 1000, stdio, encoding: 'utf8' }) };
  } catch (error) {
    const { code, stderr, stdout, message } = error as NodeJS.ErrnoException & { stderr?: string; stdout?: string };
    if (code === 'ENOENT') return { unavailable: `${file} is not installed` };
    const output = stripVTControlCharacters(`${stdout ?? ''}\n${stderr ?? ''}`);
    const lastLine = output.trim().split('\n').at(-1);
    return { unavailable: `${file} ${args[0] ?? ''} failed: ${lastLine === undefined || lastLine === '' ? message : lastLine}` };
  }
}
