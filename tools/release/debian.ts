import { cpSync, mkdirSync, renameSync, rmdirSync, symlinkSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { root } from '#paths';
import { type Architecture, architectures } from './architectures.ts';
import type { NodeRuntime } from './node-runtime.ts';
import { run } from './run.ts';

const configFile = 'etc/millrace/millrace.config.json';
/** packaging/debian/postinst links `current` to a copy of this folder. */
const programFolder = 'usr/lib/millrace/package';

/** Where the package puts the entries of the release's `share` folder. */
const sharedFiles = {
  'millrace.config.json': configFile,
  'millrace.service': 'lib/systemd/system/millrace.service',
  'millrace.bash': 'usr/share/bash-completion/completions/millrace',
  'millrace.zsh': 'usr/share/zsh/vendor-completions/_millrace',
  'millrace.fish': 'usr/share/fish/vendor_completions.d/millrace.fish',
  doc: 'usr/share/doc/millrace',
};

export interface DebianPackage {
  /** The content of the release tarball. It is moved into the package. */
  readonly tree: string;
  readonly version: string;
  readonly architecture: Architecture;
  readonly node: NodeRuntime;
  readonly glibc: string;
}

/** Builds the .deb in the `output` folder. */
export function buildDebianPackage({ tree, version, architecture, node, glibc }: DebianPackage, output: string): void {
  const stage = `${tree}.debian`;
  const create = (path: string) => {
    mkdirSync(dirname(join(stage, path)), { recursive: true });
    return join(stage, path);
  };
  for (const [name, path] of Object.entries(sharedFiles)) renameSync(join(tree, 'share', name), create(path));
  rmdirSync(join(tree, 'share'));
  renameSync(tree, create(programFolder));
  symlinkSync('../lib/millrace/current/bin/millrace', create('usr/bin/millrace'));
  writeFileSync(create(`${sharedFiles.doc}/copyright`), copyright);
  const { debian } = architectures[architecture];
  const control = {
    Package: 'millrace',
    // A tilde sorts a pre-release before its release.
    Version: version.replace('-', '~'),
    Architecture: debian,
    Maintainer: process.env['DEBEMAIL'] ?? 'Millrace maintainers <maintainers@millrace.invalid>',
    'Installed-Size': Number.parseInt(run('du', ['--summarize', '--apparent-size', '-k', stage]), 10),
    Depends: [`libc6 (>= ${glibc})`, ...Object.values(node.hostLibraries), 'passwd'].join(', '),
    Section: 'net',
    Priority: 'optional',
    Description: `event-streaming broker for Kafka clients and browsers
 A replicated, crash-safe broker with a web console and a REST API.
 It includes Node.js ${node.version}.`,
  };
  cpSync(join(root, 'packaging/debian'), create('DEBIAN'), { recursive: true });
  const fields = Object.entries(control).map(([name, value]) => `${name}: ${value}\n`);
  writeFileSync(create('DEBIAN/control'), fields.join(''));
  writeFileSync(create('DEBIAN/conffiles'), `/${configFile}\n`);
  const checksums = run('sh', ['-ec', 'cd "$0"; find lib usr -type f -exec md5sum {} +', stage]);
  writeFileSync(create('DEBIAN/md5sums'), checksums);
  run('chmod', ['-R', 'u=rwX,go=rX', stage]);
  // dpkg-deb would put the tilde in the file's name, and GitHub renames such a file, which then fails SHA256SUMS.
  const file = join(output, `millrace_${version}_${debian}.deb`);
  // The lowest level of xz that leaves the package some room below 50 MB. Higher ones take longer.
  run('dpkg-deb', ['--root-owner-group', '-Zxz', '-z4', '--build', stage, file]);
}

const copyright = `Copyright the Millrace authors. Licensed under the Apache License 2.0: see /usr/share/common-licenses/Apache-2.0.
third-party-licenses.txt has the licenses of Node.js and of the libraries that are included, and sbom.cdx.json lists them.
`;
