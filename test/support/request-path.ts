export type RequestPath = 'fast' | 'slow';

export const requestPaths: readonly RequestPath[] = ['fast', 'slow'];

/** The process options of a node whose routine requests take this path. */
export function onPath(path: RequestPath): { readonly env: Readonly<Record<string, string>> } {
  return { env: path === 'fast' ? {} : { NODE_OPTIONS: `--import ${new URL('./withhold-policies.mjs', import.meta.url)}` } };
}
