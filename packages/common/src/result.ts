/**
 * The outcome of an operation that can fail for external reasons: a value or an error. Exceptions never cross a ring or a
 * port.
 */
export type Result<T, E> = { readonly ok: true; readonly value: T } | { readonly ok: false; readonly error: E };

export function ok<T>(value: T): { readonly ok: true; readonly value: T } {
  return { ok: true, value };
}

export function failed<E>(error: E): { readonly ok: false; readonly error: E } {
  return { ok: false, error };
}

/** The message of a thrown value. */
export const messageOf = (error: unknown) => (error instanceof Error ? error.message : String(error));
