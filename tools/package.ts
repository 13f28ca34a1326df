import { spawnSync } from 'node:child_process';
import { createHash } from 'node:crypto';
import { mkdirSync, mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { root } from '#paths';
import { version } from '#ts/broker/version';
import { completionScript, shells } from '#ts/cli/completion';
import { registry } from '#ts/cli/registry';
import {
  type Architecture,
  buildableArchitectures,
  crossCompileAddon,
  crossTools,
  ownAddonPath,
} from './release/architectures.ts';
import { brokerComponents, libraryComponents, referenceComponents } from './release/components.ts';
import { buildDebianPackage } from './release/debian.ts';
import { publishedPackages, readManifest, writeLibrary } from './release/library-package.ts';
import { requireSupportedNode, updatePins, writeNodeRuntime } from './release/node-runtime.ts';
import { writeNotices } from './release/notices.ts';
import { writeAddon, writeProgramTree, writeServerLibrary } from './release/program-tree.ts';
import { PackagingError, run } from './release/run.ts';
import { writeServerPackage } from './release/server-package.ts';
import { headersOf, parseGlibcVersion } from './release/system-libraries.ts';

// `npm run package`: writes a tarball and a .deb for each architecture, the npm tarballs, their API reference and the checksums
// to dist/release.

const output = join(root, 'dist', 'release');

/** Writes the packages that include Node.js: the tarball and the .deb. */
async function buildHostPackages(architecture: Architecture, scratch: string): Promise<void> {
  const name = `millrace-${version}-linux-${architecture}`;
  const tree = join(scratch, name);
  console.error(`downloading Node.js for ${architecture}`);
  const node = writeNodeRuntime(architecture, tree, scratch);
  console.error(`Node.js ${node.version} matches its pinned hashes; collecting the program`);
  writeProgramTree(tree);
  writeServerLibrary([architecture], tree);
  const addon = join(tree, ownAddonPath);
  writeAddon(architecture, addon);
  for (const shell of shells) writeFileSync(join(tree, `share/millrace.${shell}`), await completionScript(shell, registry));
  // uWebSockets.js is left out here: it is optional, so a host may have an older glibc than it needs.
  const headers = headersOf(architecture, [...node.files.map((path) => join(tree, path)), addon]);
  const glibc = parseGlibcVersion(headers, Object.keys(node.hostLibraries));
  const components = [...node.components, ...brokerComponents([architecture])];
  await writeNotices(join(tree, 'share/doc'), { ecosystem: 'generic', name: 'millrace', version }, components);
  console.error(`compressing the tarball, for hosts with glibc ${glibc} or later`);
  writeTarball(scratch, name);
  if (spawnSync('dpkg-deb', ['--version']).status === 0) {
    console.error('compressing the .deb');
    buildDebianPackage({ tree, version, architecture, node, glibc }, output);
  } else {
    console.error('no .deb is built, because dpkg-deb is not installed');
  }
}

async function buildRelease(scratch: string): Promise<void> {
  const architectures = buildableArchitectures();
  if (!architectures.includes('arm64')) {
    console.error(`nothing is built for arm64, because its compiler is not installed: ${crossTools}`);
  } else if (process.arch !== 'arm64') {
    console.error('compiling the native addon for arm64, which takes a few minutes the first time');
    crossCompileAddon();
  }
  for (const architecture of architectures) await buildHostPackages(architecture, scratch);
  console.error("collecting the broker's npm package");
  await writeServerPackage(join(scratch, 'server'), architectures);
  pack(join(scratch, 'server'));
  for (const library of publishedPackages) {
    console.error(`compiling @millrace/${library}`);
    const folder = join(scratch, library);
    await writeLibrary(library, folder);
    const { name, version, dependencies } = readManifest(folder);
    await writeNotices(folder, { ecosystem: 'npm', name, version }, libraryComponents(library, dependencies));
    pack(folder);
  }
  console.error('writing the API reference');
  const reference = `millrace-api-reference-${version}`;
  run(process.execPath, ['tools/api-reference.ts', join(scratch, reference)]);
  const product = { ecosystem: 'generic', name: 'millrace-api-reference', version } as const;
  await writeNotices(join(scratch, reference), product, referenceComponents());
  writeTarball(scratch, reference);
}

function pack(folder: string): void {
  run('npm', ['pack', '--silent', '--pack-destination', output, folder]);
}

function writeTarball(parent: string, name: string): void {
  const ownedByRoot = ['--owner=0', '--group=0', '--numeric-owner', '--mode=u=rwX,go=rX'];
  run('tar', ['--create', '--gzip', '--sort=name', ...ownedByRoot, '-f', join(output, `${name}.tar.gz`), '-C', parent, name]);
}

function writeChecksums(): void {
  const lines = readdirSync(output).map((file) => {
    const bytes = readFileSync(join(output, file));
    console.log(`${(bytes.length / 1e6).toFixed(1).padStart(5)} MB  dist/release/${file}`);
    return `${createHash('sha256').update(bytes).digest('hex')}  ${file}\n`;
  });
  writeFileSync(join(output, 'SHA256SUMS'), lines.join(''));
}

const options = process.argv.slice(2);
const unexpected = options.find((option) => !['--update-node', '--allow-unsupported-node'].includes(option));
if (unexpected !== undefined) {
  console.error(`unexpected argument "${unexpected}": see npm run package -- --help`);
  process.exit(2);
}
const scratch = mkdtempSync(join(tmpdir(), 'millrace-package-'));
try {
  if (!options.includes('--allow-unsupported-node')) requireSupportedNode(new Date());
  if (options.includes('--update-node')) updatePins(scratch);
  rmSync(output, { recursive: true, force: true });
  mkdirSync(output);
  await buildRelease(scratch);
  writeChecksums();
} catch (error) {
  rmSync(output, { recursive: true, force: true });
  if (!(error instanceof PackagingError)) throw error;
  console.error(error.message);
  process.exitCode = 1;
} finally {
  rmSync(scratch, { recursive: true, force: true });
}
