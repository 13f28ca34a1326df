import { readdirSync, readFileSync, statSync } from 'node:fs';
import { basename, dirname, join } from 'node:path';
import parseLicense from 'spdx-expression-parse';
import { packageLock, root, sdkInputs } from '#paths';
import { serverLibraryPin } from '#ts/native/server-library';
import { type Architecture, architectures } from './architectures.ts';
import { unbundledPackages } from './program-tree.ts';
import { PackagingError, run } from './run.ts';

// Finds the third-party software in the release, and decides which licenses it may have. The bill of materials, the license
// texts and the license check all use this list.

export interface Component {
  readonly ecosystem: 'npm' | 'cargo' | 'conda' | 'generic';
  readonly name: string;
  readonly version: string;
  /** The part of the package URL that says which build of the version this is. */
  readonly qualifiers?: Readonly<Record<string, string>>;
  /** The license that the component's manifest declares, in SPDX syntax such as `MIT OR Apache-2.0`, if it declares one. */
  readonly license: string | undefined;
  readonly authors?: readonly string[];
  /** The hash of the archive or binary that the repository pins. */
  readonly hash?: { readonly alg: 'SHA-256' | 'SHA-512'; readonly content: string };
  /** The paths of the license texts that come with the component. Some packages are published without any. */
  readonly licenseFiles: readonly string[];
}

/** Permissive licenses, which ask only that their notices are passed on. */
const allowedLicenses = ['0BSD', 'Apache-2.0', 'BSD-2-Clause', 'BSD-3-Clause', 'ISC', 'MIT', 'Unicode-3.0', 'Unlicense', 'Zlib'];

/**
 * Libraries that Node.js loads, each allowed its own license. GCC's exception lets a program under any license use the library.
 */
const reviewedLicenses: Readonly<Record<string, string>> = {
  libgcc: 'GPL-3.0-only WITH GCC-exception-3.1',
  libstdcxx: 'GPL-3.0-only WITH GCC-exception-3.1',
  libsqlite: 'blessing',
};

/** Checks a dependency's license against `allowedLicenses`. Returns an error message, or `undefined` if it is allowed. */
export function licenseProblem({ name, version, license }: Pick<Component, 'name' | 'version' | 'license'>): string | undefined {
  if (license !== undefined && (isAllowed(license) || reviewedLicenses[name] === license)) return undefined;
  return `${name} ${version} has ${license === undefined ? 'no license' : `the license "${license}"`}, and a release may use only ${allowedLicenses.join(', ')}. Replace the dependency, or review its license and add that to tools/release/components.ts`;
}

function isAllowed(expression: string): boolean {
  const allows = (node: parseLicense.Info): boolean => {
    if ('license' in node) return allowedLicenses.includes(node.license);
    return node.conjunction === 'or' ? allows(node.left) || allows(node.right) : allows(node.left) && allows(node.right);
  };
  try {
    return allows(parseLicense(expression));
  } catch {
    return false;
  }
}

interface LockEntry {
  readonly version: string;
  readonly license?: string;
  readonly integrity?: string;
  readonly dev?: boolean;
  readonly devOptional?: boolean;
  readonly link?: boolean;
}

const readJson = <T>(path: string): T => JSON.parse(readFileSync(path, 'utf8'));
const lockedPackages = readJson<{ readonly packages: Readonly<Record<string, LockEntry>> }>(packageLock).packages;

/** Lists the third-party software that is compiled or copied into the broker's packages, apart from Node.js. */
export function brokerComponents(targets: readonly Architecture[]): readonly Component[] {
  const rustTargets = targets.map((target) => architectures[target].rustTarget);
  return [...bundledPackages(), ...crates(rustTargets), ...(targets.includes('x64') ? [serverLibrary()] : [])];
}

/** uWebSockets.js, under its makers' name. Nothing else of the npm package that delivers its binary is shipped. */
function serverLibrary(): Component {
  const { version, sha256 } = serverLibraryPin;
  return {
    ecosystem: 'generic',
    name: 'uWebSockets.js',
    version,
    qualifiers: { vcs_url: `git+https://github.com/uNetworking/uWebSockets.js@v${version}` },
    license: 'Apache-2.0 AND MIT AND BSD-3-Clause AND BSD-2-Clause',
    hash: { alg: 'SHA-256', content: sha256 },
    licenseFiles: [...missingLicenseFiles('uWebSockets.js'), join(root, 'LICENSE')],
  };
}

/**
 * The direct dependencies of one of our npm packages. npm chooses the versions of their own dependencies when it installs them.
 */
export function libraryComponents(library: string, dependencies: object = {}): readonly Component[] {
  const names = Object.keys(dependencies).filter((name) => !name.startsWith('@millrace/'));
  return names.map((name) => npmPackage(installedPath(library, name)));
}

/** Where npm has put a dependency of one of our packages: inside that package if the root has another version. */
export function installedPath(library: string, name: string): string {
  const own = `packages/${library}/node_modules/${name}`;
  return own in lockedPackages ? own : `node_modules/${name}`;
}

/** The packages whose scripts and styles TypeDoc copies into the API reference. */
export function referenceComponents(): readonly Component[] {
  return ['node_modules/lunr', 'node_modules/typedoc'].map(npmPackage);
}

/** Every package that npm installs for production, on any platform, according to the lock file. Optional peers are not installed. */
export function productionPackages(): readonly Pick<Component, 'name' | 'version' | 'license'>[] {
  return Object.entries(lockedPackages)
    .filter(([path, { dev, devOptional, link }]) => path.includes('node_modules/') && !dev && !devOptional && !link)
    .map(([path, { version, license }]) => ({ name: packageNameIn(path), version, license }));
}

/**
 * The packages that the bundlers put into the program, the console and the browser SDK, and those that are shipped unbundled.
 * package.json cannot tell which these are, because some are development dependencies, such as Preact and pg.
 */
function bundledPackages(): readonly Component[] {
  const maps = ['dist/cli', 'dist/program', 'dist/console/assets'].flatMap((folder) =>
    readdirSync(join(root, folder)).flatMap((file) => (file.endsWith('.map') ? join(root, folder, file) : [])),
  );
  const sources = maps.flatMap((map) => readJson<{ readonly sources: readonly string[] }>(map).sources);
  const bundled = [...sources, ...readJson<readonly string[]>(sdkInputs)].flatMap(
    (source) => /(?:packages\/\w+\/)?node_modules\/(?:.*\/node_modules\/)?(?:@[^/]+\/)?[^/]+/.exec(source)?.[0] ?? [],
  );
  const packages = [...new Set([...bundled, ...unbundledPackages])].sort().map(npmPackage);
  // npm can install one version in several places.
  return [...new Map(packages.map((each) => [`${each.name}@${each.version}`, each])).values()];
}

/** License texts for code that a package contains without its license. */
export function missingLicenseFiles(name: string): readonly string[] {
  const texts: Readonly<Record<string, readonly string[]>> = {
    '@bokuweb/zstd-wasm': ['MIT', 'zstd'],
    libgcc: ['gcc-source', 'GPL-3.0'],
    libstdcxx: ['gcc-source', 'GPL-3.0'],
    libsqlite: ['sqlite'],
    'uWebSockets.js': ['uwebsockets', 'MIT', 'BSD-3-Clause'],
  };
  return (texts[name] ?? []).map((text) => join(root, `packaging/licenses/${text}.txt`));
}

const packageNameIn = (path: string) => path.split('node_modules/').at(-1) ?? path;

function npmPackage(path: string): Component {
  const locked = lockedPackages[path];
  if (locked === undefined) throw new PackagingError(`the release contains ${path}, which package-lock.json does not list`);
  const { name, author } = readJson<{ readonly name: string; readonly author?: string | { readonly name: string } }>(
    join(root, path, 'package.json'),
  );
  const digest = /^sha512-(.*)/.exec(locked.integrity ?? '')?.[1];
  return {
    ecosystem: 'npm',
    name,
    version: locked.version,
    license: locked.license,
    authors: author ? [typeof author === 'string' ? author : author.name] : [],
    ...(digest === undefined ? {} : { hash: { alg: 'SHA-512', content: Buffer.from(digest, 'base64').toString('hex') } }),
    licenseFiles: [...licenseFilesIn(join(root, path)), ...missingLicenseFiles(name)],
  };
}

interface Crate {
  readonly name: string;
  readonly version: string;
  readonly license: string | null;
  readonly authors: readonly string[];
  readonly manifest_path: string;
}

/** The crates that are linked into the addon for any of these targets, and Rust's standard library. */
function crates(targets: readonly string[]): readonly Component[] {
  const forEachTarget = (option: string) => targets.map((target) => `${option}=${target}`);
  const tree = ['tree', '--locked', '--edges', 'normal,no-proc-macro', '--prefix', 'none', ...forEachTarget('--target')];
  const lines = run('cargo', tree).split('\n');
  const linked = new Set(lines.filter((line) => !line.startsWith('millrace-')).map((line) => line.split(' ', 2).join(' ')));
  const [, release = ''] = /^release: (.*)$/m.exec(run('rustc', ['-vV'])) ?? [];
  const metadata = run('cargo', ['metadata', '--locked', '--format-version=1', ...forEachTarget('--filter-platform')]);
  const lockEntries = readFileSync(join(root, 'Cargo.lock'), 'utf8').split('[[package]]');
  const components = (JSON.parse(metadata).packages as readonly Crate[])
    .filter(({ name, version }) => linked.has(`${name} v${version}`))
    .map(({ name, version, license, authors, manifest_path }): Component => {
      const entry = lockEntries.find((text) => text.includes(`name = "${name}"\nversion = "${version}"`));
      const content = /^checksum = "(\w+)"/m.exec(entry ?? '')?.[1];
      return {
        ecosystem: 'cargo',
        name,
        version,
        // Older crates separate alternatives with a slash.
        license: license?.replaceAll('/', ' OR '),
        authors,
        ...(content === undefined ? {} : { hash: { alg: 'SHA-256', content } }),
        licenseFiles: licenseFilesIn(dirname(manifest_path)),
      };
    });
  return [
    ...components,
    { ecosystem: 'generic', name: 'rust-std', version: release, license: 'MIT OR Apache-2.0', licenseFiles: [] },
  ];
}

/** Lists a package's license files. Subfolders are searched too, because vendored code has its license beside it. */
export function licenseFilesIn(folder: string): readonly string[] {
  const isLicense = (path: string) => /^(copying|notice)/i.test(path) || /^(un)?licen[sc]e/i.test(basename(path));
  return readdirSync(folder, { recursive: true, encoding: 'utf8' })
    .filter((path) => isLicense(path) && !/node_modules\/|\.([cm]?[jt]s|rs|map)$/.test(path))
    .sort()
    .map((path) => join(folder, path))
    .filter((path) => statSync(path).isFile());
}
