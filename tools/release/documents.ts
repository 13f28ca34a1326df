import { cpSync, existsSync, readdirSync, readFileSync, realpathSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { root } from '#paths';
import { PackagingError, run } from './run.js';

/** These keep their paths, so that the links between them work. */
const documents = ['README.md', 'CHANGELOG.md', 'LICENSE', 'docs', 'examples/alerts.yml', 'examples/grafana-dashboard.json'];

interface Component {
  readonly name: string;
  readonly version: string;
  readonly license: string;
  readonly folder: string;
}

/** Writes the documentation, and the licenses of everything that the release contains. */
export function writeDocuments(target: string): void {
  for (const path of documents) cpSync(join(root, path), join(target, path), { recursive: true });
  const notices = [...npmPackages(), ...crates()].map(({ name, version, license, folder }) => {
    const files = readdirSync(folder, { withFileTypes: true }).filter(
      (file) => file.isFile() && /^(licen[sc]e|copying|notice)/i.test(file.name),
    );
    return section(
      `${name} ${version} (${license})`,
      files.map((file) => readFileSync(join(folder, file.name), 'utf8')).join('\n'),
    );
  });
  const node = section(`Node.js ${process.versions.node}`, nodeLicense());
  writeFileSync(join(target, 'third-party-licenses.txt'), [node, ...notices].join('\n'));
}

function section(title: string, text: string): string {
  return `${title}\n${'='.repeat(title.length)}\n\n${text}\n`;
}

function nodeLicense(): string {
  const prefix = dirname(dirname(realpathSync(process.execPath)));
  const paths = ['LICENSE', 'share/doc/nodejs/LICENSE', 'share/doc/nodejs/copyright'].map((path) => join(prefix, path));
  const path = paths.find(existsSync);
  if (path !== undefined) return readFileSync(path, 'utf8');
  throw new PackagingError(`the license of Node.js must be packaged with it, but none of these exists: ${paths.join(', ')}`);
}

/** The packages that the bundles' source maps name, and those that are shipped unbundled. */
function npmPackages(): readonly Component[] {
  const maps = ['dist/program', 'dist/console/assets'].flatMap((folder) =>
    readdirSync(join(root, folder)).flatMap((file) => (file.endsWith('.map') ? join(root, folder, file) : [])),
  );
  const bundled = maps
    .flatMap((map) => (readJson(map) as { readonly sources: readonly string[] }).sources)
    .flatMap((source) => /node_modules\/((?:.*\/node_modules\/)?(?:@[^/]+\/)?[^/]+)/.exec(source)?.[1] ?? []);
  const paths = new Set([...bundled, 'uWebSockets.js', 'piscina', '@bokuweb/zstd-wasm']);
  return [...paths].sort().map((path) => {
    const folder = join(root, 'node_modules', path);
    return { ...(readJson(join(folder, 'package.json')) as Component), folder };
  });
}

function crates(): readonly Component[] {
  const manifest = ['--locked', '--manifest-path', 'native/Cargo.toml'];
  const linked = run('cargo', ['tree', ...manifest, '--edges', 'normal,no-proc-macro', '--prefix', 'none']);
  const names = new Set(
    linked
      .split('\n')
      .slice(1)
      .map((line) => line.split(' ', 2).join(' ')),
  );
  const [, host = ''] = /^host: (.*)$/m.exec(run('rustc', ['-vV'])) ?? [];
  const { packages } = JSON.parse(run('cargo', ['metadata', ...manifest, '--format-version=1', `--filter-platform=${host}`])) as {
    readonly packages: readonly (Component & { readonly manifest_path: string })[];
  };
  return packages
    .filter(({ name, version }) => names.has(`${name} v${version}`))
    .map((crate) => ({ ...crate, folder: dirname(crate.manifest_path) }));
}

function readJson(path: string): unknown {
  return JSON.parse(readFileSync(path, 'utf8'));
}
