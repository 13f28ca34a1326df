import type uws from 'uWebSockets.js';
import { readFileSync } from 'node:fs';
import { fileURLToPath } from 'node:url';
import { failed, ok, type Result } from '@millrace/common/result';

export type Uws = typeof uws;

/** Status of uWebSockets.js, the gateway's HTTP library. It is a native module with one build per platform and Node version. */
export interface ServerLibrary {
  /** The package name and version. Empty if it is not installed. */
  readonly package: string;
  /** The file name of the build for this Node version and platform. */
  readonly build: string;
  /** Why the library fails to load, in one line. Empty if it loads. */
  readonly error: string;
  /** The glibc version, or undefined if the system uses another C library. */
  readonly glibc: string | undefined;
}

const name = 'uWebSockets.js';

/** Loads the library, or returns in one line why it does not load. Loading it starts nothing. */
export async function loadServerLibrary(): Promise<Result<Uws, string>> {
  try {
    return ok((await import('uWebSockets.js')).default);
  } catch (error) {
    return failed(reasonIn(String(error)));
  }
}

export async function serverLibrary(): Promise<ServerLibrary> {
  const { platform, arch, versions } = process;
  const build = `uws_${platform}_${arch}_${versions.modules}.node`;
  const loaded = await loadServerLibrary();
  return { package: installed(), build, glibc: glibcVersion(), error: loaded.ok ? '' : loaded.error };
}

/** Whether a load error means that the library is absent, as it is in the release packages. */
function isNotInstalled(error: string): boolean {
  return error.includes('Cannot find package');
}

/** Whether a load error means that the library is installed, but has no binary for this platform and Node.js version. */
function lacksBinary(error: string): boolean {
  return error.includes('Cannot find module');
}

/** Explains a load error to a user who did not ask for the library. */
export function fallbackReason(error: string): string {
  if (isNotInstalled(error)) return `${name} is not installed`;
  return `${name} does not load: ${lacksBinary(error) ? 'it has no binary for this version of Node.js' : error}`;
}

const howToInstall = "follow docs/operating/install.md for its makers' build or, in a clone, run npm run build";

/** Advice for fixing the given load error. */
export function serverAdvice({ error, glibc }: Pick<ServerLibrary, 'error' | 'glibc'>, node: string): string {
  if (isNotInstalled(error)) return howToInstall;
  if (lacksBinary(error)) {
    return `there is no build for Node ${node} on this platform: follow docs/operating/install.md for its makers' build`;
  }
  const wanted = /GLIBC_([\d.]+)/.exec(error)?.[1];
  if (wanted !== undefined) {
    return `it needs glibc ${wanted}, but this system has ${glibc ?? 'an older version'}: use a newer Linux, or a build of the library for an older glibc`;
  }
  if (glibc === undefined) return 'it is built for glibc, but this system has another C library: use a distribution with glibc';
  return `remove node_modules/uWebSockets.js and reinstall it: ${howToInstall}`;
}

/** Describes a load error together with its remedy. */
export function serverProblem(error: string): string {
  return `${name}, which does not load: ${error}; ${serverAdvice({ error, glibc: glibcVersion() }, process.versions.node)}`;
}

/** Extracts the system's error, which the library prints below its own text. */
export function reasonIn(text: string): string {
  const [first = '', ...rest] = text.split('\n').filter((line) => line.trim() !== '');
  const cause = rest.find((line) => !line.trim().startsWith('- ') && !line.startsWith('Require stack')) ?? first;
  return cause.replace(/^Error: /, '').trim();
}

function installed(): string {
  try {
    const path = fileURLToPath(new URL('package.json', import.meta.resolve(name)));
    const manifest = JSON.parse(readFileSync(path, 'utf8')) as { name: string; version: string };
    return `${manifest.name} ${manifest.version}`;
  } catch {
    return '';
  }
}

function glibcVersion(): string | undefined {
  const report = process.report?.getReport() as { readonly header?: { readonly glibcVersionRuntime?: string } } | undefined;
  return report?.header?.glibcVersionRuntime;
}
