import { spawnSync } from 'node:child_process';
import { createHash } from 'node:crypto';
import { mkdirSync, mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { root } from '#paths';
import { version } from '#ts/broker/version';
import { completionScript, shells } from '#ts/cli/completion';
import { registry } from '#ts/cli/registry';
import { brokerComponents, libraryComponents, referenceComponents } from './release/components.js';
import { buildDebianPackage } from './release/debian.js';
import { publishedPackages, readManifest, writeLibrary } from './release/library-package.js';
import { requireSupportedNode, updatePins, writeNodeRuntime } from './release/node-runtime.js';
import { writeNotices } from './release/notices.js';
import { addonPath, writeProgramTree } from './release/program-tree.js';
import { PackagingError, run } from './release/run.js';
import { writeServerPackage } from './release/server-package.js';
import { glibcVersionOf } from './release/system-libraries.js';

// `npm run package`: writes the tarball, the .deb, the npm tarballs, their API reference and the checksums to dist/release.

const output = join(root, 'dist', 'release');

async function buildRelease(scratch: string): Promise<void> {
  const name = `millrace-${version}-linux-${process.arch}`;
  const tree = join(scratch, name);
  console.error('downloading Node.js from conda-forge');
  const node = writeNodeRuntime(tree, scratch);
  console.error(`Node.js ${node.version} matches its pinned hashes; collecting the program`);
  writeProgramTree(tree);
  for (const shell of shells) writeFileSync(join(tree, `share/millrace.${shell}`), await completionScript(shell, registry));
  const glibc = glibcVersionOf([...node.files, addonPath].map((path) => join(tree, path)));
  const components = [...node.components, ...brokerComponents()];
  await writeNotices(join(tree, 'share/doc'), { ecosystem: 'generic', name: 'millrace', version }, components);
  console.error(`compressing the tarball, for hosts with glibc ${glibc} or later`);
  writeTarball(scratch, name);
  if (spawnSync('dpkg-deb', ['--version']).status === 0) {
    console.error('compressing the .deb');
    buildDebianPackage({ tree, version, nodeVersion: node.version, glibc }, output);
  } else {
    console.error('no .deb is built, because dpkg-deb is not installed');
  }
  console.error("collecting the broker's npm package");
  await writeServerPackage(join(scratch, 'server'));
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
  run(process.execPath, ['dist/tools/api-reference.js', join(scratch, reference)]);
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
