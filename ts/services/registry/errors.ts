import { type RegistryErrorName, registryErrorCodes } from '../../model/schema-registry.js';

/** A rejected request. The service turns it into a `RegistryFailure`. */
export class RegistryError extends Error {
  readonly code: number;

  constructor(name: RegistryErrorName, message: string) {
    super(message);
    this.code = registryErrorCodes[name];
  }
}
