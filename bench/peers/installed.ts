import { execFile } from 'node:child_process';
import { createHash } from 'node:crypto';
import { existsSync, readFileSync } from 'node:fs';
import { copyFile, mkdir, readdir, rename, rm } from 'node:fs/promises';
import { basename, join } from 'node:path';
import { promisify } from 'node:util';
import { benchFolder } from '../harness/bench-folder.js';
import { fetchJars } from './jars.js';

// Installs third-party clients, which the conformance tests, the cluster fault campaign and the benchmarks share.

const run = promisify(execFile);
const builds = join(benchFolder, '../dist/conformance');

/** Installations started by this process. */
const installations = new Map<string, Promise<string>>();

/**
 * Returns a directory that `build` fills once per distinct content of the pin files. Directories of earlier pins are
 * removed.
 */
export function installed(name: string, pins: readonly string[], build: (home: string) => Promise<void>): Promise<string> {
  const hash = createHash('sha256');
  for (const path of pins) hash.update(readFileSync(path));
  const pinned = `${name}-${hash.digest('hex').slice(0, 16)}`;
  const installation = installations.get(pinned) ?? install(name, pinned, build);
  installations.set(pinned, installation);
  return installation;
}

async function install(name: string, pinned: string, build: (home: string) => Promise<void>): Promise<string> {
  const home = join(builds, pinned);
  if (existsSync(home)) return home;
  // Another test file may be installing concurrently. Each builds in its own draft directory, and the first rename wins.
  const draft = `${home}.${process.pid}`;
  await mkdir(draft, { recursive: true });
  try {
    await build(draft);
    await rename(draft, home).catch((error) => {
      if (!existsSync(home)) throw error;
    });
  } finally {
    await rm(draft, { recursive: true, force: true });
  }
  const outdated = (await readdir(builds)).filter((each) => each.startsWith(`${name}-`) && !each.startsWith(pinned));
  await Promise.all(outdated.map((each) => rm(join(builds, each), { recursive: true, force: true })));
  return home;
}

/** Runs `npm ci` for the folder's package-lock.json in a cache directory, and returns that directory. */
export function installedNpmPackages(folder: string): Promise<string> {
  const pins = ['package.json', 'package-lock.json'].map((name) => join(folder, name));
  return installed(basename(folder), pins, async (draft) => {
    for (const pin of pins) await copyFile(pin, join(draft, basename(pin)));
    await run('npm', ['ci', '--ignore-scripts', '--no-audit', '--no-fund'], { cwd: draft });
  });
}

/** Installs the jars pinned by a folder's pom.xml and checksums.txt. */
export function installedJarsOf(folder: string): Promise<string> {
  return installed(`${basename(folder)}-jars`, [join(folder, 'checksums.txt')], async (jars) => {
    const failure = fetchJars(folder, jars);
    if (failure !== undefined) throw new Error(failure);
  });
}

/** Compiles a program of one file against the pinned Java client, and returns the command that runs it. */
export async function installedJavaProgram(source: string): Promise<readonly [string, ...string[]]> {
  const name = basename(source, '.java');
  const pins = join(benchFolder, '../test/conformance/java');
  const jars = join(await installedJarsOf(pins), '*');
  const classes = await installed(`${name.toLowerCase()}-classes`, [source, join(pins, 'checksums.txt')], async (home) => {
    await run('javac', ['-Xlint:-options', '-d', home, '-cp', jars, source]);
  });
  return ['java', '-XX:TieredStopAtLevel=1', '-XX:+UseSerialGC', '-XX:-UsePerfData', '-cp', `${classes}:${jars}`, name];
}

/** Creates a virtual environment with the packages pinned in a requirements file: wheels only, verified by hash. */
export async function installPython(home: string, requirements: string): Promise<string> {
  await run('python3', ['-m', 'venv', join(home, 'venv')]);
  const python = join(home, 'venv/bin/python');
  const install = ['-m', 'pip', 'install', '--quiet', '--disable-pip-version-check', '--no-deps', '--only-binary=:all:'];
  await run(python, [...install, '--require-hashes', '-r', requirements]);
  return python;
}

/** Returns a Python interpreter that has the pinned Kafka clients. */
export async function installedKafkaPython(): Promise<string> {
  const requirements = join(benchFolder, '../test/conformance/python-kafka/requirements.txt');
  const home = await installed('kafka-python', [requirements], async (draft) => {
    await installPython(draft, requirements);
  });
  return join(home, 'venv/bin/python');
}

/** Returns the path of a statically linked program from the conda-forge package that conda/NAME.txt pins. */
export async function installedCondaProgram(name: string, program: string): Promise<string> {
  const pin = join(benchFolder, `peers/conda/${name}.txt`);
  const home = await installed(name, [pin], async (draft) => {
    await run('micromamba', ['create', '--quiet', '--yes', '--prefix', join(draft, 'env'), '-c', 'conda-forge', '--file', pin]);
  });
  return join(home, 'env/bin', program);
}
