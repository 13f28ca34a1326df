// Parsers for counts, sizes, durations, times and addresses in options, forms, config files and environment variables. Each
// returns `undefined` for invalid input.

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

const unitsMs = { ms: 1, s: 1000, m: 60_000, h: 3_600_000, d: 86_400_000, w: 604_800_000 } as const;

/** Parses a duration such as "15m", "1.5h" or "1h30m" into milliseconds. Every number needs a unit: ms, s, m, h, d or w. */
export function parseDuration(text: string): number | undefined {
  let totalMs = 0;
  const rest = text.replace(/(\d+(?:\.\d+)?)(ms|[smhdw])/gy, (_, count: string, unit: keyof typeof unitsMs) => {
    totalMs += Math.round(Number(count) * unitsMs[unit]);
    return '';
  });
  return text !== '' && rest === '' && Number.isSafeInteger(totalMs) ? totalMs : undefined;
}

/**
 * Parses a time into milliseconds since 1970: a time ago ("15m"), the latest past time of day ("03:00"), a date with an optional
 * time, or six or more digits of milliseconds. A time without a zone is local.
 */
export function parseTimestamp(text: string, now: number): number | undefined {
  const time = toTimestamp(text.trim(), now);
  return time !== undefined && Number.isSafeInteger(time) && time >= 0 ? time : undefined;
}

function toTimestamp(text: string, now: number): number | undefined {
  // Units are case-sensitive, because someone who writes 6M may mean months.
  const agoMs = parseDuration(text.replace(/^-|\s|ago$/g, ''));
  if (agoMs !== undefined) return now - agoMs;
  if (/^\d{6,}$/.test(text)) return Number(text);
  const clock = /^(\d{1,2}):(\d{2})(?::(\d{2}(?:\.\d{1,3})?))?$/.exec(text);
  if (clock !== null) return todayAt(Number(clock[1]), Number(clock[2]), Number(clock[3] ?? 0), now);
  if (!/^\d{4}-\d{2}-\d{2}/.test(text)) return undefined;
  // Date.parse treats a bare date as UTC midnight, so append a time to make it local.
  return Date.parse(/^\d{4}-\d{2}-\d{2}$/.test(text) ? `${text}T00:00` : text.replace(' ', 'T'));
}

/** Returns the given time of day today, or yesterday if it is still in the future. */
function todayAt(hours: number, minutes: number, seconds: number, now: number): number | undefined {
  if (hours > 23 || minutes > 59 || seconds >= 60) return undefined;
  const date = new Date(now);
  date.setHours(hours, minutes, Math.floor(seconds), Math.round((seconds % 1) * 1000));
  if (date.getTime() > now) date.setDate(date.getDate() - 1);
  return date.getTime();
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

/** The units in which the names of settings end, in milliseconds. */
const nameUnitsMs: Readonly<Record<string, number>> = { ms: 1, seconds: 1_000, minutes: 60_000, hours: 3_600_000 };
export const timeUnitOf = (name: string) => nameUnitsMs[/[.-](ms|seconds|minutes|hours)(?:-max)?$/.exec(name)?.[1] ?? ''];

/**
 * Converts a duration such as "3d" or a size such as "1 GiB" to the number that the setting takes. Other text is only trimmed.
 */
export function settingValue(name: string, text: string): string {
  const compact = text.replaceAll(' ', '');
  const unitMs = timeUnitOf(name);
  const number =
    unitMs === undefined ? name.endsWith('.bytes') && parseSize(compact) : (parseDuration(compact) ?? Number.NaN) / unitMs;
  return Number.isInteger(number) ? String(number) : text.trim();
}

export const counted = (count: number, noun: string) => `${count} ${noun}${count === 1 ? '' : 's'}`;
