import { type Address, parseAddress } from '../../model/quantities.js';
import type { OptionTable } from '../options.js';
import { UsageError } from '../usage-error.js';

export const defaultGateway = '127.0.0.1:9080';

/** Options shared by all commands that connect to a node. */
export const clientOptions = {
  bootstrap: {
    kind: 'text',
    value: 'HOST:PORT',
    default: defaultGateway,
    help: 'gateway address of any node in the cluster (not the Kafka port)',
  },
} as const satisfies OptionTable;

export const jsonOption = { json: { kind: 'flag', help: 'print JSON' } } as const satisfies OptionTable;

/** Options shared by all commands that print a table. */
export const tableOptions = {
  ...jsonOption,
  plain: { kind: 'flag', help: 'print tab-separated rows without a header' },
} as const satisfies OptionTable;

/** Rejects conflicting output formats. */
export function checkTableOptions({ json, plain }: { readonly json: boolean; readonly plain: boolean }): void {
  if (json && plain) throw new UsageError('--json and --plain cannot be used together');
}

export function parseBootstrap(text: string): Address {
  const address = parseAddress(text.replace(/^(https?|wss?):\/\//, '').replace(/\/$/, ''));
  if (address === undefined || address.port === 0) {
    throw new UsageError(`--bootstrap must be HOST:PORT, such as ${defaultGateway}, not "${text}"`);
  }
  return address;
}
