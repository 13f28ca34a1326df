import { type Address, parseAddress } from '../../model/quantities.js';
import type { OptionTable } from '../options.js';
import { UsageError } from '../usage-error.js';

export const defaultGateway = '127.0.0.1:9080';
const variable = 'MILLRACE_BOOTSTRAP';

/** Options shared by all commands that connect to a node. */
export const clientOptions = {
  bootstrap: {
    kind: 'text',
    short: 'b',
    value: 'HOST:PORT,…',
    help: `gateway addresses of one or more nodes, not their Kafka ports; if a node fails, the next is used (default: $${variable}, or ${defaultGateway})`,
  },
} as const satisfies OptionTable;

export const jsonOption = { json: { kind: 'flag', short: 'j', help: 'print JSON' } } as const satisfies OptionTable;

/** Options shared by all commands that print a table. */
export const tableOptions = {
  ...jsonOption,
  tsv: { kind: 'flag', help: 'print tab-separated rows without a header' },
} as const satisfies OptionTable;

/** Rejects conflicting output formats. */
export function checkTableOptions({ json, tsv }: { readonly json: boolean; readonly tsv: boolean }): void {
  if (json && tsv) throw new UsageError('--json and --tsv cannot be used together');
}

/** Returns the gateways to try, from `--bootstrap`, the environment or the default. */
export function bootstrapAddresses(option: string | undefined): readonly Address[] {
  const list = option ?? (process.env[variable] || defaultGateway);
  return list.split(',').map((text) => {
    const address = parseAddress(
      text
        .trim()
        .replace(/^(https?|wss?):\/\//, '')
        .replace(/\/$/, ''),
    );
    if (address !== undefined && address.port !== 0) return address;
    throw new UsageError(
      `${option === undefined ? variable : '--bootstrap'} must be HOST:PORT, such as ${defaultGateway}, not "${text}"`,
    );
  });
}
