import { type Architecture, binaryTool } from './architectures.ts';
import { PackagingError, run } from './run.ts';

const glibcLibrary = /^(lib(c|m|dl|rt|pthread)|ld-linux[\w-]*)\.so/;

/** The output of `objdump --private-headers`, which names the libraries and symbol versions that the binaries need. */
export function headersOf(architecture: Architecture, binaries: readonly string[]): string {
  return run(binaryTool('objdump', architecture), ['--private-headers', ...binaries]);
}

/**
 * Returns the oldest glibc that has every symbol that the binaries use. Throws if one of them needs a library that is not
 * among them, not glibc's, and not one of the `required` libraries that a host is told to install.
 */
export function parseGlibcVersion(headers: string, required: readonly string[] = []): string {
  const included = [...required, ...[...headers.matchAll(/^ +SONAME +(\S+)$/gm)].map(([, library]) => library)];
  for (const [, library = ''] of headers.matchAll(/^ +NEEDED +(\S+)$/gm)) {
    if (!glibcLibrary.test(library) && !included.includes(library))
      throw new PackagingError(`Node.js or the addon needs ${library}, which a host may lack; link it statically or package it`);
  }
  return newestGlibcVersion(headers);
}

/** The newest symbol version of glibc in the output of `objdump --private-headers`. */
export function newestGlibcVersion(headers: string): string {
  const versions = [...headers.matchAll(/\bGLIBC_([\d.]+)$/gm)].map(([, version = '']) => version);
  const glibc = versions.toSorted((a, b) => a.localeCompare(b, 'en', { numeric: true })).at(-1);
  if (glibc === undefined) throw new PackagingError('the binaries do not use glibc; run npm run package on a system that does');
  return glibc;
}
