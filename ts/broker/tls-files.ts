import { X509Certificate } from 'node:crypto';
import { readFile, stat } from 'node:fs/promises';
import { isIP } from 'node:net';
import { isDeepStrictEqual } from 'node:util';
import { failed, ok, type Result } from '@millrace/common/result';
import type { Logger } from 'pino';
import type { BrokerConfig } from '../model/config/broker-config.js';
import { usesTls } from '../model/config/listeners.js';
import type { SystemClock } from '../model/ports.js';
import { createTlsCredentials, type PemFiles, type TlsCredentials } from '../native/tls.js';
import { nodeCertificateError } from '../rpc/peer/tls-stream.js';
import type { TlsStatus } from './threads/messages.js';

const checkIntervalMs = 1000;
/** Changed files are used only if they are still the same after this long, because a half-written bundle can be valid. */
const settleMs = 100;
const fileSizeMax = 4 << 20;

/** The start of the settings' names: `ssl` for the files that serve clients, and `peer.ssl` for those between nodes. */
type Prefix = 'ssl' | 'peer.ssl';

export interface TlsFilesPorts {
  readonly clock: SystemClock;
  readonly log: Pick<Logger, 'info' | 'warn'>;
}

/**
 * Loads the node's PEM files, and reloads them when their contents change. New connections on all threads then use the new
 * credentials, and established ones continue. The files are polled, because a watch misses the directory swaps of Kubernetes
 * and of most renewal tools. Runs on the cluster thread.
 */
export class TlsFiles {
  readonly #config: BrokerConfig;
  readonly #prefix: Prefix;
  readonly #ports: TlsFilesPorts;
  readonly #credentials: TlsCredentials;
  /** The contents that are in use. */
  #files: PemFiles;
  /** The result of the latest read, and whether it still has to be acted on. */
  #seen: Result<PemFiles, string>;
  #isSettling = false;
  #versions = '';
  #hasReloadFailed = false;
  /** If the files have a certificate that is not valid yet: when to try them again. */
  #validFromMs = Number.POSITIVE_INFINITY;
  #cancelTimer: (() => void) | undefined;

  private constructor(config: BrokerConfig, prefix: Prefix, ports: TlsFilesPorts, credentials: TlsCredentials, files: PemFiles) {
    this.#config = config;
    this.#prefix = prefix;
    this.#ports = ports;
    this.#credentials = credentials;
    this.#files = files;
    this.#seen = ok(files);
  }

  /** Returns `undefined` if no certificate is configured, and an error message if the files are unusable. */
  static async load(config: BrokerConfig, prefix: Prefix, ports: TlsFilesPorts): Promise<Result<TlsFiles | undefined, string>> {
    if (config[`${prefix}.certificate.location`] === undefined) return ok(undefined);
    const files = await readFiles(config, prefix);
    if (!files.ok) return files;
    const allowsTls12 = prefix === 'ssl' && config['ssl.enabled.protocols'] !== 'TLSv1.3';
    const credentials = createTlsCredentials(files.value, allowsTls12);
    if (!credentials.ok)
      return failed(`cannot use ${[...new Set(pathsOf(config, prefix))].filter(Boolean).join(', ')}: ${credentials.error}`);
    return ok(new TlsFiles(config, prefix, ports, credentials.value, files.value));
  }

  /** Identifies the credentials in the native sockets of every thread. It stays the same across reloads. */
  get credentialsId(): number {
    return this.#credentials.id;
  }

  /** Starts checking the files. Calls `onStatus` now and after every attempt to reload. */
  start(advertisedHosts: readonly string[], onStatus: (status: TlsStatus) => void): void {
    const report = () => {
      const certificate = parseCertificate(this.#files);
      if (!this.#hasReloadFailed && certificate !== undefined) this.#logCertificate(certificate, advertisedHosts);
      onStatus({ expiresAtMs: Date.parse(certificate?.validTo ?? '') || 0, hasReloadFailed: this.#hasReloadFailed });
    };
    const check = async () => {
      const before = this.#versions;
      this.#versions = await versionsOf(pathsOf(this.#config, this.#prefix));
      const isUnchanged = this.#versions === before && this.#seen.ok && !this.#isSettling;
      const files = isUnchanged ? this.#seen : await readFiles(this.#config, this.#prefix);
      if (this.#cancelTimer === undefined) return;
      if (this.#onRead(files)) report();
      schedule();
    };
    const schedule = () => {
      // With its own wrong clock, a node would keep its connections and its roles, but fail every new connection to a peer.
      this.#credentials.setTime(this.#ports.clock.rawWallMs());
      this.#cancelTimer = this.#ports.clock.after(this.#isSettling ? settleMs : checkIntervalMs, () => void check());
    };
    report();
    schedule();
  }

  stop(): void {
    this.#cancelTimer?.();
    this.#cancelTimer = undefined;
  }

  /** Returns whether it has attempted a reload. */
  #onRead(files: Result<PemFiles, string>): boolean {
    const wasSettling = this.#isSettling;
    this.#isSettling = !isDeepStrictEqual(files, this.#seen);
    this.#seen = files;
    const hasBecomeValid = this.#validFromMs <= this.#ports.clock.rawWallMs();
    if (this.#isSettling || !(wasSettling || hasBecomeValid)) return false;
    const validFromMs = (files.ok && parseCertificate(files.value)?.validFromDate.getTime()) || 0;
    this.#validFromMs = validFromMs > this.#ports.clock.rawWallMs() ? validFromMs : Number.POSITIVE_INFINITY;
    const problem = files.ok
      ? (this.#datesProblem(files.value) ?? this.#credentials.reload(files.value) ?? undefined)
      : files.error;
    this.#hasReloadFailed = problem !== undefined;
    if (files.ok && problem === undefined) this.#files = files.value;
    else this.#ports.log.warn({ problem }, 'could not reload the TLS files; the previous certificate stays in use');
    return true;
  }

  /** A certificate from an old backup would lock out every client, so a valid one is replaced only by a valid one. */
  #datesProblem(files: PemFiles): string | undefined {
    const [offered, present] = [files, this.#files].map(parseCertificate);
    if (offered === undefined || present === undefined || this.#isCurrent(offered) || !this.#isCurrent(present)) return undefined;
    return `the new certificate is valid only from ${offered.validFrom} to ${offered.validTo}`;
  }

  #isCurrent({ validFromDate, validToDate }: X509Certificate): boolean {
    const nowMs = this.#ports.clock.rawWallMs();
    return validFromDate.getTime() <= nowMs && nowMs <= validToDate.getTime();
  }

  #logCertificate(certificate: X509Certificate, advertisedHosts: readonly string[]): void {
    const { log } = this.#ports;
    const { subjectAltName: names, serialNumber, validFrom, validTo } = certificate;
    log.info({ names, serialNumber, validTo }, 'TLS certificate loaded');
    if (!this.#isCurrent(certificate))
      log.warn(
        { validFrom, validTo },
        "the TLS certificate is not valid at this time, so it will be rejected; check its dates and this machine's clock",
      );
    const missing = advertisedHosts.filter((host) => !(isIP(host) > 0 ? certificate.checkIP(host) : certificate.checkHost(host)));
    if (missing.length > 0)
      log.warn({ missing, names }, 'the TLS certificate does not list every advertised address, so clients may reject it');
  }
}

/** The hosts that clients of the TLS listeners are told to connect to. `config` has the bound addresses. */
export function advertisedTlsHosts(config: BrokerConfig): readonly string[] {
  const advertised = [...(config['kafka-advertised'] ?? []), ...(config['gateway-advertised'] ?? [])];
  return [...new Set(advertised.filter(({ protocol }) => protocol && usesTls(protocol)).map(({ host }) => host))];
}

function pathsOf(config: BrokerConfig, prefix: Prefix) {
  const certificates = config[`${prefix}.certificate.location`] ?? '';
  return [certificates, config[`${prefix}.key.location`] ?? certificates, config[`${prefix}.ca.location`]] as const;
}

/** A text that changes whenever one of the files does. Reading and parsing them every second would be most of an idle node's work. */
async function versionsOf(paths: readonly (string | undefined)[]): Promise<string> {
  const all = await Promise.all(paths.map((path) => stat(path ?? '').catch(() => undefined)));
  return all.map((stats) => `${stats?.dev} ${stats?.ino} ${stats?.size} ${stats?.ctimeMs}`).join();
}

async function readFiles(config: BrokerConfig, prefix: Prefix): Promise<Result<PemFiles, string>> {
  const [certificatesPath, keyPath, authoritiesPath] = pathsOf(config, prefix);
  try {
    const certificates = await readPem(`${prefix}.certificate.location`, certificatesPath);
    const key = await readPem(`${prefix}.key.location`, keyPath);
    const own = prefix === 'peer.ssl' ? parseCertificate({ certificates, key }) : undefined;
    const problem = own && nodeCertificateError(own, config['peer.ssl.name']);
    if (problem !== undefined) return failed(`other nodes would reject the certificate in ${certificatesPath}: ${problem}`);
    if (authoritiesPath === undefined) return ok({ certificates, key });
    return ok({ certificates, key, authorities: await readPem(`${prefix}.ca.location`, authoritiesPath) });
  } catch (error) {
    return failed((error as Error).message);
  }
}

async function readPem(setting: string, path: string): Promise<string> {
  // The value must not reach a message if it is the key itself.
  if (path.includes('-----BEGIN')) throw new Error(`${setting} must be the path of a PEM file, not its contents`);
  try {
    const stats = await stat(path);
    if (!stats.isFile() || stats.size > fileSizeMax) throw new Error(`${path} is not a regular file of at most 4 MiB`);
    return await readFile(path, 'latin1');
  } catch (error) {
    throw new Error(`cannot read ${setting}: ${(error as Error).message}`);
  }
}

/** Only for messages and metrics. Native code decides whether the certificate is usable, and OpenSSL may disagree. */
function parseCertificate({ certificates }: PemFiles): X509Certificate | undefined {
  try {
    return new X509Certificate(certificates);
  } catch {
    return undefined;
  }
}
