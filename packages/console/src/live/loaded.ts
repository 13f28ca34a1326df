/**
 * The state of data that a view has requested: loading, ready or failed. The code that loads it decides whether a failed refresh
 * replaces data that was ready.
 */
export type Loaded<T> =
  | { readonly is: 'loading' }
  | { readonly is: 'ready'; readonly value: T }
  | { readonly is: 'failed'; readonly why: string; readonly code: string };

export const loading = { is: 'loading' } as const;

export function ready<T>(value: T): Loaded<T> {
  return { is: 'ready', value };
}

export function loadFailure(error: unknown): { readonly is: 'failed'; readonly why: string; readonly code: string } {
  return { is: 'failed', why: messageOf(error), code: codeOf(error) };
}

export function messageOf(error: unknown): string {
  const text = error instanceof Error ? error.message : String(error);
  return text === '' ? 'unknown error' : text;
}

export function codeOf(error: unknown): string {
  return error instanceof Error && 'code' in error && typeof error.code === 'string' ? error.code : '';
}

export function isDenied(loaded: Loaded<unknown>): boolean {
  return loaded.is === 'failed' && loaded.code.endsWith('-authorization-failed');
}

export function isDenial(error: unknown): boolean {
  return isDenied(loadFailure(error));
}
