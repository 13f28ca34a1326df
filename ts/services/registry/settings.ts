// Reads and changes the schema registry's two kinds of settings, as Confluent's API defines them. The *config* has the
// compatibility level, and the *mode* says whether schemas may be registered, imported or only read. A setting's *scope* is a
// subject, or '' for the whole registry, which is the default for all subjects. Functions that return an `Update` change nothing
// themselves: registry.ts stores their changes.

import type { RegistryConfig, RegistryMode, SettingScope } from '../../model/schema-registry.js';
import { RegistryError } from './errors.js';
import { checkCapacity, checkSubjectName } from './limits.js';
import { subjectNotFound } from './queries.js';
import { type Change, put, remove, type Update } from './records.js';
import type { RegistryState } from './state.js';

const globalScope = '';

export type EffectiveConfig = RegistryConfig & Required<Pick<RegistryConfig, 'compatibilityLevel'>>;

export function effectiveConfig({ configs }: RegistryState, scope: SettingScope): EffectiveConfig {
  return { compatibilityLevel: 'BACKWARD', ...configs.get(globalScope), ...configs.get(scope) };
}

export function effectiveMode({ modes }: RegistryState, scope: SettingScope): RegistryMode {
  const globalMode = modes.get(globalScope) ?? 'READWRITE';
  return globalMode === 'READONLY_OVERRIDE' ? globalMode : (modes.get(scope) ?? globalMode);
}

export function configOf(state: RegistryState, scope: SettingScope, defaultToGlobal: boolean): RegistryConfig {
  const config = defaultToGlobal || scope === globalScope ? effectiveConfig(state, scope) : state.configs.get(scope);
  if (config !== undefined) return config;
  throw new RegistryError('configNotFound', `Subject '${scope}' does not have subject-level compatibility configured`);
}

export function modeOf(state: RegistryState, scope: SettingScope, defaultToGlobal: boolean): RegistryMode {
  const mode = defaultToGlobal || scope === globalScope ? effectiveMode(state, scope) : state.modes.get(scope);
  if (mode !== undefined) return mode;
  throw new RegistryError('modeNotFound', `Subject '${scope}' does not have subject-level mode configured`);
}

export function checkWritable(state: RegistryState, scope: SettingScope): void {
  if (!effectiveMode(state, scope).startsWith('READONLY')) return;
  const name = scope === globalScope ? 'The registry' : `Subject ${scope}`;
  throw new RegistryError('notPermitted', `${name} is in read-only mode; set the mode to READWRITE first`);
}

export function updateConfig(state: RegistryState, scope: SettingScope, given: RegistryConfig): Update<void> {
  checkWritable(state, scope);
  return storing(state, scope, put({ kind: 'config', scope, config: { ...state.configs.get(scope), ...given } }));
}

export function setMode(state: RegistryState, scope: SettingScope, mode: RegistryMode, isForced: boolean): Update<void> {
  if (mode === 'IMPORT' && !isForced && effectiveMode(state, scope) !== 'IMPORT') {
    const existing = scope === globalScope ? state.subjects('live') : state.versions(scope, 'live');
    if (existing.length > 0)
      throw new RegistryError('notPermitted', 'Cannot import since found existing subjects; to add to them, pass force=true');
  }
  return storing(state, scope, put({ kind: 'mode', scope, mode }));
}

/**
 * Only a setting for a subject without versions counts against the registry's size limit. To make room in a full registry, an
 * operator may first have to change the mode of a subject or of the whole registry.
 */
function storing(state: RegistryState, scope: SettingScope, change: Change): Update<void> {
  checkSubjectName(scope);
  if (scope !== globalScope && state.versions(scope, 'all').length === 0) checkCapacity(state, [change]);
  return { changes: [change], result: undefined };
}

export function deleteConfig(state: RegistryState, scope: SettingScope): Update<RegistryConfig> {
  if (scope !== globalScope && !state.configs.has(scope)) throw subjectNotFound(scope);
  checkWritable(state, scope);
  const config = configOf(state, scope, false);
  return { changes: [remove({ kind: 'config', scope, config })], result: config };
}

export function deleteMode(state: RegistryState, scope: SettingScope): Update<RegistryMode> {
  if (scope !== globalScope && !state.modes.has(scope)) throw subjectNotFound(scope);
  const mode = modeOf(state, scope, false);
  return { changes: [remove({ kind: 'mode', scope, mode })], result: mode };
}

export function removalOfSettings({ configs, modes }: RegistryState, scope: SettingScope): Change[] {
  const config = configs.get(scope);
  const mode = modes.get(scope);
  const removals = [config && remove({ kind: 'config', scope, config }), mode && remove({ kind: 'mode', scope, mode })];
  return removals.filter((change) => change !== undefined);
}
