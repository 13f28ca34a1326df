import { execFileSync } from 'node:child_process';
import { cpSync, mkdirSync, mkdtempSync, readdirSync, symlinkSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { root } from '../../support/cli/command-wrapper.js';

/** Writes the published package and its tarball into `folder`. */
export function packClient(folder: string): void {
  execFileSync(process.execPath, [join(root, 'tools/client-package.ts'), join(folder, 'package')]);
  execFileSync('npm', ['pack', '--silent', './package'], { cwd: folder });
}

/** Lays out a project as npm does, for the tarball or for a link to the package's folder. Its page loads `script`. */
export function projectWithClient(folder: string, script: string, isLinked = false): string {
  const project = mkdtempSync(join(folder, 'project-'));
  const [modules, installed] = [join(project, 'node_modules'), join(project, 'node_modules/@millrace/client')];
  mkdirSync(isLinked ? join(installed, '..') : installed, { recursive: true });
  if (isLinked) symlinkSync(join(folder, 'package'), installed);
  else {
    const tarball = readdirSync(folder).find((name) => name.endsWith('.tgz')) ?? '';
    execFileSync('tar', ['-xzf', join(folder, tarball), '-C', installed, '--strip-components=1']);
    cpSync(join(folder, 'package/node_modules'), modules, { recursive: true });
  }
  writeFileSync(join(project, 'package.json'), '{"type":"module"}');
  writeFileSync(
    join(project, 'index.html'),
    `<link rel="icon" href="data:,"><body><script type="module" src="/${script}"></script>`,
  );
  return project;
}
