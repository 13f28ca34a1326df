import { readFileSync } from 'node:fs';
import { SourceMap, type SourceMapPayload } from 'node:module';
import { join } from 'node:path';
import { BrokenInvariant } from '@millrace/common/assert';
import { fatal } from '../native/process.js';

const framePattern = /(?:file:\/\/)?(\/[^():]+)(?::(\d+):(\d+))?/g;

/**
 * Rewrites a stack trace to source locations, using the source maps next to the built program. Node can do this itself, but
 * it would then read the maps at every startup.
 */
export function applySourceMaps(stack: string): string {
  return stack.replace(framePattern, (found, file: string, line: string | undefined, column: string) => {
    if (line === undefined || !file.endsWith('.js')) return found;
    return sourceLocation(file, Number(line), Number(column)) ?? found;
  });
}

/**
 * Returns `undefined` if there is no usable mapping. Never throws, because the caller is about to exit and must still
 * report its error.
 */
function sourceLocation(file: string, line: number, column: number): string | undefined {
  try {
    const map = new SourceMap(JSON.parse(readFileSync(`${file}.map`, 'utf8')) as SourceMapPayload);
    const origin = map.findOrigin(line, column);
    return 'fileName' in origin ? `${join(file, '..', origin.fileName)}:${origin.lineNumber}:${origin.columnNumber}` : undefined;
  } catch {
    return undefined;
  }
}

/** Exits the whole process on an uncaught error in any thread, because a partly working broker is worse than a stopped one. */
export function exitOnFailure(error: unknown): never {
  const text = error instanceof Error ? applySourceMaps(error.stack ?? error.message) : String(error);
  fatal(error instanceof BrokenInvariant ? 'invariantBroken' : 'failed', `uncaught error in a thread: ${text}`);
}
