import type { Failure } from '@millrace/protocol/errors';
import { type RegistryErrorName, type RegistryFailure, registryErrorCodes } from '../../../model/schema-registry.js';
import type { HttpResponse } from '../message.js';
import { errorJson, failure, text } from '../responses.js';

export const registryBase = '/registry';
export const registryContentType = 'application/vnd.schemaregistry.v1+json';

export function isRegistryPath(path: string): boolean {
  return path === registryBase || path.startsWith(`${registryBase}/`);
}

/** Ends a request to the registry with an error response. */
export class Rejection extends Error {
  readonly reason: RegistryFailure | Failure;

  constructor(reason: RegistryFailure | Failure) {
    super(reason.message);
    this.reason = reason;
  }

  get response(): HttpResponse {
    return 'code' in this.reason ? registryError(this.reason) : failureAt(registryBase, this.reason);
  }
}

export function rejection(name: RegistryErrorName, message: string): Rejection {
  return new Rejection({ code: registryErrorCodes[name], message });
}

export function registryError({ code, message }: RegistryFailure): HttpResponse {
  return text(Number(String(code).slice(0, 3)), JSON.stringify({ error_code: code, message }), registryContentType);
}

const codesByStatus: Readonly<Record<number, number>> = { 403: 40301, 429: 42901, 500: 50001, 503: 50003, 504: 50002 };

/** The response for an error of the node. Under /registry it also has the fields that Confluent's clients read. */
export function failureAt(path: string, cause: Failure): HttpResponse {
  const response = failure(cause);
  if (!isRegistryPath(path)) return response;
  // Clients take a 404 to mean that the schema does not exist.
  const status = response.status === 404 ? 503 : response.status;
  const error = errorJson(cause);
  const body = JSON.stringify({ error_code: codesByStatus[status] ?? status, message: error.message, error });
  return { status, headers: { ...response.headers, 'content-type': registryContentType }, body };
}
