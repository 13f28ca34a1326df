import { MillraceError } from '../core/errors.js';

/** The schema registry rejected a request. */
export class RegistryError extends MillraceError {
  override readonly name = 'RegistryError';
  /** The HTTP status: for example, 409 for an incompatible schema. */
  readonly status: number;
  /** The `error_code` of Confluent's API: for example, 40401 for an unknown subject. */
  readonly errorCode: number;

  constructor(status: number, errorCode: number, message: string) {
    super('registry-error', message, status >= 500 || status === 408 || status === 429);
    this.status = status;
    this.errorCode = errorCode;
  }
}

/** Whether a subject, version or schema does not exist. A plain 404 does not count: it means that the URL is not a registry's. */
export function isNotFound(error: unknown): boolean {
  return error instanceof RegistryError && error.status === 404 && error.errorCode !== 404;
}
