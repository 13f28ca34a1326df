// Finds the modules of this crate that a Rust source file refers to.

export interface RustImport {
  /** The path from the crate root, for example `storage::log::segment::Segment`. */
  readonly path: string;
  readonly line: number;
}

/** The module that a file under native/src defines, for example `storage::log` for native/src/storage/log/mod.rs. */
export function moduleOf(file: string): string {
  return file.replace(/^native\/src\/|\/?\b(mod|lib)\.rs$|\.rs$/g, '').replaceAll('/', '::');
}

/** Every `crate::` and `super::` path in the file, except in comments and in its inline test module. */
export function* importsOf(file: string, content: string): Generator<RustImport> {
  const [production = ''] = content.split(/^#\[cfg\(test\)\]\nmod \w+ \{/m);
  const code = production.replace(/\/\/.*/g, '');
  for (const match of code.matchAll(/\b(?:crate|super)(?:::\w+)*::(?:\{[^;]*\}|\w+)/g)) {
    const line = code.slice(0, match.index).split('\n').length;
    for (const path of expandGroups(match[0])) yield { path: resolve(moduleOf(file), path), line };
  }
}

/** Turns `a::{b, c::{d, e}}` into `a::b`, `a::c::d` and `a::c::e`. */
function expandGroups(tree: string): string[] {
  const flat = tree.replace(/([\w:]*)\{([^{}]*)\}/, (_, prefix: string, items: string) =>
    splitList(items)
      .map((item) => prefix + item)
      .join(','),
  );
  return flat === tree ? splitList(tree) : expandGroups(flat);
}

function splitList(list: string): string[] {
  return list.replace(/\s+as\s+\w+/g, '').match(/[^\s,]+/g) ?? [];
}

function resolve(module: string, path: string): string {
  const segments = module.split('::');
  for (const segment of path.split('::')) {
    if (segment === 'crate') segments.length = 0;
    else if (segment === 'super') segments.pop();
    else segments.push(segment);
  }
  return segments.join('::');
}
