import { readFileSync } from 'node:fs';
import { SourceMap, type SourceMapPayload } from 'node:module';
import { join } from 'node:path';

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
