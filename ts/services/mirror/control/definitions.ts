// Checks the definition of a new mirror, and decides the state changes that operators ask for. service.ts calls it.
//
// A mirror copies topics from another Kafka cluster, the *source*. In `link` mode it keeps their offsets and the local topics are
// read-only, and in `aggregate` mode it produces the records anew. A *promotion* ends a link and makes its topics writable. Its
// states are `draining` (copying until nothing is left), `promoting` and `promoted`. A forced one skips `draining`.

import { createSecureContext } from 'node:tls';
import type { Clock } from '@millrace/common/clock';
import { parseAddress } from '@millrace/common/quantities';
import {
  copiesSettings,
  type MirrorChange,
  type MirrorSource,
  type MirrorState,
  type NewMirror,
  type SourceRegistry,
} from '@millrace/protocol/admin/mirror';
import { SourceCluster } from '../../../kafka-client/cluster.js';
import { loginProblem } from '../../../kafka-client/sasl.js';
import { invalidRequest, messageOf } from '../errors.js';
import { RegistryReader, registryUrlProblem } from '../source/registry.js';
import type { Definition } from '../store.js';
import { groupSelector, topicSelector } from './selection.js';

const addressesMax = 10;
const definitionLengthMax = 512 * 1024;
/** The parts of a regular expression such as `{1,3}` and `[^,]`. */
const countsAndClasses = /\{[^}]*\}?|\[[^\]]*\]?/g;

export function checkNewMirror(mirror: NewMirror): void {
  const { name, mode, groups, directOnly } = mirror;
  if (!/^\w[\w.-]{0,99}$/.test(name))
    throw invalidRequest("a mirror's name must have 1 to 100 letters, digits, '_', '.' or '-', and not begin with '.' or '-'");
  if (JSON.stringify(mirror).length > definitionLengthMax) throw invalidRequest("a mirror's settings must fit in 512 KiB");
  if (mode === 'aggregate' && groups !== undefined) throw invalidRequest('only link mode copies group offsets');
  if (mode === 'aggregate' && copiesSettings(mirror)) throw invalidRequest('only link mode copies ACLs, quotas and schemas');
  if (mode === 'link' && directOnly) throw invalidRequest('only aggregate mode can leave out records');
  // This and `groupSelector` are called only because they throw if their pattern is invalid.
  topicSelector(mirror);
  // MirrorMaker takes a list with commas. Here it would match nothing, because no topic name has a comma.
  if (mirror.topics.replace(countsAndClasses, '').includes(','))
    throw invalidRequest("the topic pattern is a regular expression, not a list; separate names with '|' instead of ','");
  groupSelector(mirror);
  checkSource(mirror.source);
}

function checkSource({ bootstrap, ssl, sasl, registry }: MirrorSource): void {
  if (
    bootstrap.length === 0 ||
    bootstrap.length > addressesMax ||
    bootstrap.some((each) => each.length > 300 || !parseAddress(each)?.port)
  )
    throw invalidRequest(`the source must be 1 to ${addressesMax} addresses of the form HOST:PORT`);
  checkSsl(ssl, 'the source');
  const problem = (sasl && loginProblem(sasl, ssl !== undefined)) ?? (registry && registryUrlProblem(registry.url));
  if (problem !== undefined) throw invalidRequest(problem);
  checkSsl(registry?.ssl, 'the registry');
}

function checkSsl(ssl: MirrorSource['ssl'], peer: string): void {
  for (const [name, pem] of Object.entries(ssl ?? {}))
    if (pem?.includes('-----BEGIN ') === false) throw invalidRequest(`${peer}'s ssl.${name} is not PEM text`);
  try {
    createSecureContext({ cert: ssl?.cert, key: ssl?.key });
  } catch (error) {
    throw invalidRequest(`cannot use the certificate and key for ${peer}: ${messageOf(error)}`);
  }
}

/** Connects to the source, so that a wrong address or password fails at once. */
export async function clusterIdOf(settings: MirrorSource, clock: Clock): Promise<string> {
  const source = new SourceCluster(settings, clock);
  try {
    return (await source.metadata([])).clusterId;
  } catch (error) {
    throw invalidRequest(`${messageOf(error)}; check that this is a Kafka listener, and the TLS and login settings for it`);
  } finally {
    source.close();
  }
}

/** Lists the registry's subjects, so that a wrong URL or password fails at once. */
export async function checkRegistry(registry: SourceRegistry): Promise<void> {
  try {
    await new RegistryReader(registry).subjects();
  } catch (error) {
    throw invalidRequest(`cannot read the source's schema registry: ${messageOf(error)}`);
  }
}

/** Returns undefined for a deletion. Pausing or resuming calls off a promotion that is still draining. */
export function stateAfter({ name, mode, state }: Definition, change: MirrorChange): MirrorState | undefined {
  const isFinal = state === 'promoting' || state === 'promoted';
  if (change.action === 'promote') {
    if (mode !== 'link')
      throw invalidRequest(`the mirror ${name} aggregates, so its topics are already writable; delete it instead`);
    if (isFinal) return state;
    return change.force ? 'promoting' : 'draining';
  }
  if (state === 'promoting') throw invalidRequest(`the mirror ${name} is being promoted; wait until that has finished`);
  if (change.action === 'delete') return undefined;
  if (isFinal) throw invalidRequest(`the mirror ${name} is promoted, so it can only be deleted`);
  return change.action === 'pause' ? 'paused' : 'running';
}
