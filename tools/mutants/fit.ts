import { existsSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { root } from '#paths';
import { canSwitch } from './switches.ts';
import { isTypeScript, type Mutant } from './table.ts';

const sources = join(root, 'native', 'src');

/** Returns the ways in which the table does not match the current sources. A mutant whose text is not found proves nothing. */
export function problemsOf(table: readonly Mutant[]): readonly string[] {
  const names = table.map(({ name }) => name);
  const duplicates = names.filter((name, index) => names.indexOf(name) !== index);
  return [...duplicates.map((name) => `two mutants are named "${name}"`), ...table.flatMap(problemsOfMutant)];
}

function problemsOfMutant(mutant: Mutant): readonly string[] {
  const { name, find, replace, killedBy } = mutant;
  const file = isTypeScript(mutant) ? mutant.file : `native/src/${mutant.file}`;
  const path = join(root, file);
  if (!existsSync(path)) return [`"${name}": ${file} does not exist`];
  const source = readFileSync(path, 'utf8');
  const count = source.split(find).length - 1;
  const exists = (test: string) => (isTypeScript(mutant) ? test === 'simulator' : hasTest(test));
  const problems = killedBy.filter((test) => !exists(test)).map((test) => `"${name}": test ${test} does not exist`);
  if (count !== 1) problems.push(`"${name}": its text occurs ${count} times in ${file}, but must occur once`);
  else if (!isTypeScript(mutant) && !canSwitch(source, mutant))
    problems.push(`"${name}": its text must be inside a function that is not const and does not return impl Trait`);
  if (find === replace) problems.push(`"${name}" changes nothing`);
  if (killedBy.length === 0) problems.push(`"${name}": killedBy names no test`);
  return problems;
}

/**
 * Whether a Rust test exists. Its module path maps to folders and files, except that the last module may be inline in the
 * file.
 */
function hasTest(test: string): boolean {
  const modules = test.split('::');
  const last = modules.pop();
  const inFiles = [modules, modules.slice(0, -1)].flatMap((path) => {
    const base = join(sources, ...path);
    return [`${base}.rs`, join(base, 'mod.rs')];
  });
  const functionOf = new RegExp(`\\bfn ${last}\\(`);
  return inFiles.some((path) => existsSync(path) && functionOf.test(readFileSync(path, 'utf8')));
}
