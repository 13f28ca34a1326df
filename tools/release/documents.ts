import { cpSync, existsSync, readFileSync, writeFileSync } from 'node:fs';
import { dirname, join, relative } from 'node:path';
import { root } from '#paths';

// A package holds only some of the repository's files, and the repository has no public address. So a link from a packaged
// document to any other file becomes plain text with that file's path.

/** Copies files and folders from `source` to the same paths in `target`, without the links that would be dead there. */
export function copyDocuments(source: string, paths: readonly string[], target: string): void {
  const pages: string[] = [];
  const filter = (file: string) => {
    if (file.endsWith('.md')) pages.push(relative(source, file));
    return true;
  };
  for (const path of paths) cpSync(join(source, path), join(target, path), { recursive: true, filter });
  for (const page of pages) {
    const missingFile = (link: string) => {
      if (/^(#|[a-z]+:)/.test(link)) return undefined;
      const path = join(dirname(page), link.split('#')[0] ?? '');
      return !path.startsWith('..') && existsSync(join(target, path)) ? undefined : relative(root, join(source, path));
    };
    writeFileSync(join(target, page), withoutDeadLinks(readFileSync(join(target, page), 'utf8'), missingFile));
  }
}

const definition = /^\[([^\]\n]+)\]: (\S+)(?: .*)?\n/gm;
/** Matches `[text](link)` and `[text][label]`. It also matches code, so that brackets in code are skipped. */
const codeOrLink = /```[\s\S]*?```|`[^`\n]*`|!?\[([^[\]]*)\](?:\(([^\s)]+)(?: "[^"]*")?\)|\[([^[\]]+)\])/g;

/** `missingFile` returns the repository's path of a link's file if the package lacks that file. */
export function withoutDeadLinks(markdown: string, missingFile: (link: string) => string | undefined): string {
  const definitions = new Map([...markdown.matchAll(definition)].map(([, label, link]) => [label, link]));
  return markdown
    .replace(definition, (line, _, link: string) => (missingFile(link) === undefined ? line : ''))
    .replace(codeOrLink, (match, text = '', inline?: string, label?: string) => {
      const link = inline ?? definitions.get(label);
      const path = link === undefined ? undefined : missingFile(link);
      if (path === undefined) return match;
      const place = `\`${path}\` in the repository`;
      return text.replaceAll('`', '') === path ? place : `${text} (${place})`;
    });
}
