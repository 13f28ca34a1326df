// Parsers for counts, sizes and addresses in options, config files and environment variables. Each returns `undefined` for
// invalid input.

const unitSizes: Readonly<Record<string, number>> = { '': 1, KiB: 2 ** 10, MiB: 2 ** 20, GiB: 2 ** 30, TiB: 2 ** 40 };

export function parseCount(text: string): number | undefined {
  const value = Number(text);
  return /^\d+$/.test(text) && Number.isSafeInteger(value) ? value : undefined;
}

/** Parses a byte count with an optional unit, such as "512MiB". */
export function parseSize(text: string): number | undefined {
  const found = /^(\d+)([KMGT]iB)?$/.exec(text);
  const unitSize = unitSizes[found?.[2] ?? ''];
  if (found === null || unitSize === undefined) return undefined;
  const value = Number(found[1]) * unitSize;
  return Number.isSafeInteger(value) ? value : undefined;
}

export interface Address {
  readonly host: string;
  /** 0 picks a free port. */
  readonly port: number;
}

const portMax = 65_535;

/** Parses "host:port". An IPv6 address must be in brackets: "[::1]:9092". */
export function parseAddress(text: string): Address | undefined {
  const found = /^(?:\[([0-9a-fA-F:.%\w]+)\]|([^:\s[\]/]+)):(\d{1,5})$/.exec(text);
  const host = found?.[1] ?? found?.[2];
  const port = Number(found?.[3]);
  return host === undefined || port > portMax ? undefined : { host, port };
}

export function formatAddress({ host, port }: Address): string {
  return host.includes(':') ? `[${host}]:${port}` : `${host}:${port}`;
}

/** Whether the host is a wildcard address, which a server can bind to but a client cannot connect to. */
export function isWildcard({ host }: Pick<Address, 'host'>): boolean {
  return host === '0.0.0.0' || host === '::';
}

export function isLoopback(host: string): boolean {
  return host === 'localhost' || host === '::1' || /^127(\.\d{1,3}){3}$/.test(host);
}

/** Whether the text is a DNS name, without a wildcard or a final dot. */
export function isHostName(text: string): boolean {
  const labels = text.split('.');
  return text.length <= 253 && labels.every((label) => /^\w([\w-]{0,61}\w)?$/.test(label)) && /\D/.test(labels.at(-1) ?? '');
}

export function durationText(ms: number): string {
  const seconds = Math.floor(ms / 1000);
  if (seconds < 60) return `${seconds} s`;
  if (seconds < 3600) return `${Math.floor(seconds / 60)} min ${seconds % 60} s`;
  const hours = Math.floor(seconds / 3600);
  return hours < 48 ? `${hours} h ${Math.floor((seconds % 3600) / 60)} min` : `${Math.floor(hours / 24)} days ${hours % 24} h`;
}
