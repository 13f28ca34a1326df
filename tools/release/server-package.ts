import { cpSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { root } from '#paths';
import { type Architecture, addonPathOf } from './architectures.ts';
import { brokerComponents } from './components.ts';
import { readManifest, repositoryField } from './library-package.ts';
import { writeNotices } from './notices.ts';
import { unbundledPackages, writeAddon, writeProgramTree, writeServerLibrary } from './program-tree.ts';
import { headersOf, newestGlibcVersion } from './system-libraries.ts';

/** Lays out the npm package `millrace`: the broker without Node.js, with an addon for each architecture. The image has the same files. */
export async function writeServerPackage(target: string, architectures: readonly Architecture[]): Promise<void> {
  writeProgramTree(target);
  writeServerLibrary(architectures, target);
  const headers = architectures.map((architecture) => {
    const addon = join(target, addonPathOf(architecture));
    writeAddon(architecture, addon);
    return headersOf(architecture, [addon]);
  });
  for (const path of ['bin/millrace', 'share/millrace.service', 'share/millrace.config.json']) rmSync(join(target, path));
  cpSync(join(root, 'packaging/npm/millrace.js'), join(target, 'bin/millrace.js'));
  cpSync(join(root, 'packaging/npm/README.md'), join(target, 'README.md'));
  cpSync(join(root, 'LICENSE'), join(target, 'LICENSE'));
  const { description, engines } = readManifest(root);
  const included = unbundledPackages.map((path) => {
    // npm leaves the optional dependencies of a bundled package out of the user's lock file, and `npm ci` then rejects that file.
    const own = { ...readManifest(join(target, path)), optionalDependencies: undefined };
    writeFileSync(join(target, path, 'package.json'), JSON.stringify(own, undefined, 2));
    return own;
  });
  const manifest = {
    ...readManifest(target),
    description,
    repository: repositoryField(),
    engines,
    bin: { millrace: 'bin/millrace.js' },
    // bin/millrace.js checks these. With npm's own `os` and `cpu`, a project that lists this package would not install elsewhere.
    addon: { architectures, glibc: newestGlibcVersion(headers.join('\n')) },
    dependencies: Object.fromEntries(included.map(({ name, version }) => [name, version])),
    bundleDependencies: included.map(({ name }) => name),
  };
  writeFileSync(join(target, 'package.json'), JSON.stringify(manifest, undefined, 2));
  const { name, version } = manifest;
  await writeNotices(join(target, 'share/doc'), { ecosystem: 'npm', name, version }, brokerComponents(architectures));
}
