// Validates a connector's configuration for the REST API, before it is stored or when a client asks only for a check.

import { unlessAborted } from '@millrace/common/async';
import type { RawConfig } from '../api/config.js';
import { messageOf } from '../errors.js';
import type { ConfigReader } from './config-reader.js';
import { type ConfigEnvironment, type ConnectorConfig, ConnectorConfigParser } from './connector-config.js';
import { redactingLogger } from './secrets.js';

const validationTimeoutMs = 20_000;

export interface Validation {
  readonly reader: ConfigReader;
  /** Undefined if `reader` has errors. */
  readonly config: ConnectorConfig | undefined;
}

/** Checks every setting, and then lets the connector check its external system. */
export async function validateConfig(raw: RawConfig, environment: ConfigEnvironment): Promise<Validation> {
  const parser = new ConnectorConfigParser(raw, environment);
  const { reader } = parser;
  const config = await parser.parse();
  if (config === undefined) return { reader, config };
  const { name } = config.common;
  const signal = AbortSignal.timeout(validationTimeoutMs);
  const context = {
    name,
    config: config.own,
    signal,
    access: environment.access,
    log: redactingLogger(environment.log, name, reader.secrets),
  };
  try {
    const problems = await unlessAborted(Promise.resolve(config.connector.validate?.(context)), signal);
    for (const [setting, message] of Object.entries(problems ?? {})) {
      if (message !== undefined) reader.reject(setting, message);
    }
  } catch (error) {
    reader.reject('connector.class', `the connector could not check its settings: ${messageOf(error)}`);
  }
  return { reader, config: reader.errors.length === 0 ? config : undefined };
}
