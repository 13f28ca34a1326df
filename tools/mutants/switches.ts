// Puts all Rust mutants into one build, because compiling the crate once for each would take hours. A function with mutants gets
// one copy of its body for each, and an environment variable chooses among them at run time.

import type { Mutant } from './table.ts';

export const mutantVariable = 'MILLRACE_MUTANT';

/** The function that tells the switches which mutant is active, to be appended to lib.rs. */
export const activeMutantSource = `
pub fn active_mutant() -> &'static str {
    static NAME: std::sync::OnceLock<String> = std::sync::OnceLock::new();
    NAME.get_or_init(|| std::env::var("${mutantVariable}").unwrap_or_default())
}
`;

/** Matches a function as rustfmt writes it, whose closing brace is indented like its first line. */
const functionPattern = /^( *)((?:pub(?:\([^)\n]*\))? )?(?:\w+ )*fn \w+(?:.*[^;{}\n]\n)*?.*\{\n)((?:.*\n)*?)\1\}$/gm;

/** Whether the text is in the body of a function that can have a switch. Two bodies cannot return the same `impl Trait`. */
export function canSwitch(source: string, { find }: Pick<Mutant, 'find'>): boolean {
  return [...source.matchAll(functionPattern)].some(
    ([, , signature = '', body = '']) => body.includes(find) && !/\bconst fn |-> impl /.test(signature),
  );
}

/** Returns the source with a switch in each function that these mutants change. */
export function withSwitches(source: string, mutants: readonly Mutant[]): string {
  return source.replace(functionPattern, (whole, indent: string, signature: string, body: string) => {
    const arms = mutants
      .filter(({ find }) => body.includes(find))
      .map(({ name, find, replace }) => `${JSON.stringify(name)} => {\n${body.replace(find, () => replace)}}\n`);
    return arms.length === 0
      ? whole
      : `${indent}${signature}match crate::active_mutant() {\n${arms.join('')}_ => {\n${body}}\n}\n}`;
  });
}
