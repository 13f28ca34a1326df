import { type RegistryErrorName, registryErrorCodes } from '../../model/schema-registry.js';

/** A rejected request. The service turns it into a `RegistryFailure`. */
export class RegistryError extends Error {
  readonly code: number;

  constructor(name: RegistryErrorName, message: string) {
    super(message);
    this.code = registryErrorCodes[name];
  }
}

export function invalidSchema(reason: string): RegistryError {
  return new RegistryError('invalidSchema', `Invalid schema: ${shortened(reason)}`);
}

/** Cuts the middle out of a text that quotes a client's input. */
export function shortened(text: string): string {
  return text.length <= 600 ? text : `${text.slice(0, 300)}…${text.slice(-300)}`;
}
