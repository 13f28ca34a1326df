// Parsers for files in /proc. They are pure, so tests can pass in text from other machines.

export interface Limit {
  readonly soft: number;
  readonly hard: number;
}

/** Parses one row of /proc/self/limits. "unlimited" becomes Infinity. */
export function parseLimit(limits: string, name: string): Limit | undefined {
  const row = limits.split('\n').find((line) => line.startsWith(`${name}  `));
  const [soft, hard] = row?.slice(name.length).trim().split(/\s+/) ?? [];
  return soft === undefined || hard === undefined ? undefined : { soft: limitOf(soft), hard: limitOf(hard) };
}

function limitOf(text: string): number {
  return text === 'unlimited' ? Number.POSITIVE_INFINITY : Number(text);
}

/** Parses a numeric field of /proc/PID/status. */
export function parseStatusNumber(status: string, field: string): number | undefined {
  const found = [...status.matchAll(/^(\w+):[ \t]+(\d+)/gm)].find(([, name]) => name === field);
  return found === undefined ? undefined : Number(found[2]);
}

export interface Mount {
  readonly point: string;
  readonly type: string;
  readonly source: string;
  readonly options: readonly string[];
}

/** Finds the mount that contains an absolute, resolved path. Of two mounts at the same point, the later hides the earlier. */
export function findMount(mountinfo: string, path: string): Mount | undefined {
  let best: Mount | undefined;
  for (const mount of mountinfo.split('\n').map(parseMount)) {
    if (mount === undefined || !isBelow(path, mount.point)) continue;
    if (best === undefined || mount.point.length >= best.point.length) best = mount;
  }
  return best;
}

// Parses a line such as `36 35 98:0 /root /mnt/point rw,noatime shared:1 - ext4 /dev/sda rw,errors=continue`. Any number of
// optional fields may precede the dash.
function parseMount(line: string): Mount | undefined {
  const [before = '', after] = line.split(' - ');
  const fields = before.split(' ');
  const [type, source, superOptions] = after?.split(' ') ?? [];
  const point = fields[4];
  const options = fields[5];
  if (point === undefined || options === undefined || type === undefined || source === undefined) return undefined;
  const all = [...options.split(','), ...(superOptions?.split(',') ?? [])];
  return { point: unescapeOctal(point), type, source, options: [...new Set(all)] };
}

function unescapeOctal(text: string): string {
  return text.replace(/\\([0-7]{3})/g, (_, octal: string) => String.fromCharCode(Number.parseInt(octal, 8)));
}

function isBelow(path: string, point: string): boolean {
  return point === '/' || path === point || path.startsWith(`${point}/`);
}
