import { cpSync, existsSync, readdirSync, readFileSync, realpathSync, writeFileSync } from 'node:fs';
import { join, relative } from 'node:path';
import { root } from '#paths';
import { type Component, licenseFilesIn, missingLicenseFiles } from './components.js';
import { PackagingError, run } from './run.js';

// The Node.js in the broker's packages is conda-forge's build, whichever Node.js runs the packaging. A file in packaging/ pins
// the SHA-256 of its archive and of each dependency. micromamba downloads them, and refuses an archive with another hash.

/** The release line that we ship. The date is from the Node.js project's release schedule. */
const releaseLine = { major: 26, endOfLife: '2029-04-30' };

/** Lists conda-forge archives in the format of `sha256sum`. */
export const pinFile = join(root, `packaging/node-linux-${process.arch}.sha256`);

/** micromamba's description of a package. Only an installed package has the last two fields. */
interface PackageRecord {
  readonly name: string;
  readonly version: string;
  readonly build: string;
  readonly subdir: string;
  readonly fn: string;
  readonly sha256: string;
  readonly license: string;
  readonly files: readonly string[];
  readonly extracted_package_dir: string;
}

export interface NodeRuntime {
  readonly version: string;
  /** The executable and its shared libraries, relative to the release's root. */
  readonly files: readonly string[];
  readonly components: readonly Component[];
}

export function requireSupportedNode(today: Date): void {
  if (today < new Date(releaseLine.endOfLife)) return;
  throw new PackagingError(
    `Node.js ${releaseLine.major} is past its end of life. Choose a newer one in tools/release/node-runtime.ts and pass --update-node, or pass --allow-unsupported-node`,
  );
}

/** Pins the newest builds in conda-forge's index. */
export function updatePins(scratch: string): void {
  const options = ['--dry-run', '--json', '--yes', '--override-channels', '--channel', 'conda-forge'];
  const plan = run('micromamba', ['create', ...options, '--prefix', join(scratch, 'plan'), `nodejs=${releaseLine.major}`]);
  const records: readonly PackageRecord[] = JSON.parse(plan).actions.LINK;
  const sorted = records.toSorted((a, b) => a.name.localeCompare(b.name, 'en'));
  writeFileSync(pinFile, sorted.map(({ sha256, subdir, fn }) => `${sha256}  ${subdir}/${fn}\n`).join(''));
}

/** Writes `bin/node` to `target`, and the libraries that it loads to `lib`. The components' license files are in `scratch`. */
export function writeNodeRuntime(target: string, scratch: string, pins = pinFile): NodeRuntime {
  const prefix = install(pins, realpathSync(scratch));
  const loaded = [...run('ldd', [join(prefix, 'bin/node')]).matchAll(/=> (\/.*) \(0x/g)];
  const files = ['bin/node', ...loaded.map(([, path = '']) => relative(prefix, path)).filter((path) => path.startsWith('lib/'))];
  for (const file of files) cpSync(join(prefix, file), join(target, file), { dereference: true });
  // GCC's libraries come with 21 MB of debugging information.
  for (const file of files.filter((path) => /^lib\/lib(stdc\+\+|gcc_s)\./.test(path)))
    run('strip', ['--strip-debug', join(target, file)]);
  const components = readdirSync(join(prefix, 'conda-meta'))
    .filter((name) => name.endsWith('.json'))
    .map((name): PackageRecord => JSON.parse(readFileSync(join(prefix, 'conda-meta', name), 'utf8')))
    .filter((record) => files.some((file) => record.files.includes(file)))
    .map(componentOf);
  return { version: run(join(target, 'bin/node'), ['--version']).trim().slice(1), files, components };
}

/** Installs exactly the pinned archives, and returns the folder that they are installed in. */
function install(pins: string, scratch: string): string {
  if (!existsSync(pins))
    throw new PackagingError(`no Node.js is pinned for ${process.arch}; npm run package -- --update-node writes ${pins}`);
  const server = JSON.parse(run('micromamba', ['config', 'list', '--json', 'channel_alias'])).channel_alias;
  const lines = readFileSync(pins, 'utf8').trim().split('\n');
  const urls = lines.map((line) => {
    const [, hash, archive] = /^([0-9a-f]{64}) {2}(\S+)$/.exec(line) ?? [];
    if (hash === undefined) throw new PackagingError(`${pins}: expected a SHA-256 and an archive's name, but found "${line}"`);
    return `${server}/conda-forge/${archive}#${hash}\n`;
  });
  const [list, prefix] = [join(scratch, 'archives.txt'), join(scratch, 'node')];
  writeFileSync(list, `@EXPLICIT\n${urls.join('')}`);
  // The installation folder is written into OpenSSL, which loads settings and modules from there. Any user of a host could
  // create our temporary folder, so OpenSSL gets /etc instead, and reads /etc/ssl.
  const options = ['--yes', '--prefix', prefix, '--relocate-prefix', '/etc', '--file', list];
  // The cache starts empty, because micromamba does not hash the files that it has unpacked earlier.
  run('micromamba', ['create', ...options], { CONDA_PKGS_DIRS: join(scratch, 'archives') });
  return prefix;
}

function componentOf({ name, version, build, subdir, sha256, license, files, extracted_package_dir }: PackageRecord): Component {
  const unpacked = (path: string) => join(extracted_package_dir, path);
  return {
    ecosystem: 'conda',
    name,
    version,
    qualifiers: { build, channel: 'conda-forge', subdir },
    license,
    hash: { alg: 'SHA-256', content: sha256 },
    licenseFiles: [
      ...(existsSync(unpacked('info/licenses')) ? licenseFilesIn(unpacked('info/licenses')) : []),
      ...files.filter((path) => path.startsWith('share/licenses/')).map(unpacked),
      ...missingLicenseFiles(name),
    ],
  };
}
