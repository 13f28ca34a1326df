import { existsSync, readdirSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath, pathToFileURL } from 'node:url';
import { root } from '#paths';
import { ExampleRun } from './examples/example-run.ts';

// `npm run example -- NAME`: runs examples/NAME/run.mjs with nodes of its own, on free ports and in a temporary directory.

interface Example {
  readonly summary: string;
  run(example: ExampleRun): Promise<void>;
}

const folder = pathToFileURL(join(root, 'examples/'));
const scriptOf = (name: string) => new URL(`${name}/run.mjs`, folder);
const load = (name: string): Promise<Example> => import(scriptOf(name).href);
const names = readdirSync(folder).filter((name) => existsSync(scriptOf(name)));

async function listing(): Promise<string> {
  const width = Math.max(...names.map(({ length }) => length));
  const lines = await Promise.all(names.map(async (name) => `  ${name.padEnd(width)}  ${(await load(name)).summary}`));
  return `usage: npm run example -- NAME\n\n${lines.join('\n')}`;
}

async function run(name: string): Promise<void> {
  const example = new ExampleRun(fileURLToPath(new URL(name, folder)));
  for (const signal of ['SIGINT', 'SIGTERM', 'SIGHUP']) process.on(signal, () => example.stop(0));
  try {
    await (await load(name)).run(example);
    await example.stop(0);
  } catch (error) {
    console.error(error instanceof Error ? error.message : error);
    await example.stop(1);
  }
}

const [chosen = 'market'] = process.argv.slice(2);
if (chosen === '--list') console.log(await listing());
else if (names.includes(chosen)) await run(chosen);
else {
  console.error(`unknown example "${chosen}"\n${await listing()}`);
  process.exitCode = 2;
}
