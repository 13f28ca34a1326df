import { execFile } from 'node:child_process';
import { mkdir } from 'node:fs/promises';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import { installed, installedJarsOf } from '../../bench/peers/installed.js';
import { Driver } from '../support/driver.mjs';

const run = promisify(execFile);
const folderOf = (name: string) => fileURLToPath(new URL(name, import.meta.url));

/** JVM flags for programs that exit before the optimizing compiler would pay off. */
export const quickJava = ['-XX:TieredStopAtLevel=1', '-XX:+UseSerialGC'];

/** Installs the jars pinned by a folder's pom.xml and checksums.txt. The folder's path is relative to this file. */
export function installedJars(folder: string): Promise<string> {
  return installedJarsOf(folderOf(folder));
}

/** Starts a driver from java/. The sources are recompiled when they change. */
export async function openJava(program: string, ...args: readonly string[]): Promise<Driver> {
  const jars = join(await installedJars('java'), '*');
  const sources = ['Lines', 'DeadLetters', 'KafkaClient', 'KafkaCodec', 'Login', 'ShareConsumer'].map((name) =>
    join(folderOf('java'), `${name}.java`),
  );
  const classes = await installed('java-classes', [...sources, join(folderOf('java'), 'checksums.txt')], async (home) => {
    await mkdir(home, { recursive: true });
    await run('javac', ['-Xlint:-options', '-d', home, '-cp', jars, ...sources]);
  });
  return new Driver('java', [...quickJava, '-cp', `${classes}:${jars}`, program, ...args], {}, { secondsMax: 900 });
}
