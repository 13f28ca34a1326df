// Makes a table of settings in this cluster ("here") follow that of the cluster that a mirror copies, the *source*, without
// overwriting what an operator has set here. ACLs, quotas and the schema registry's compatibility settings are such tables.
//
// It is a three-way merge of the source's value, the value here, and the value that the mirror has last written, which it
// remembers in its own state (`CopiedSetting`). Say the mirror has copied a quota of 10, and the source changes it to 20. If it
// is still 10 here, it becomes 20. If an operator has set it to 15, that is a conflict, which is reported and left alone.
//
// A new setting is remembered before it is written, and a changed one afterwards. So a crash between the two steps neither loses
// track of a setting nor makes the mirror's own write look like a conflict.

import type { MirrorProblem } from '@millrace/protocol/admin/mirror';
import { messageOf } from '../errors.js';
import type { MirrorPorts } from '../ports.js';
import { type Change, type CopiedSetting, keys } from '../store.js';
import type { Comparison, Finding } from './cut-over.js';

/** A value of `undefined` deletes the setting. */
export type SettingChange = readonly [key: string, value: string | undefined];

interface SettingsTable {
  readonly kind: CopiedSetting['kind'];
  /** Whether the mirror copies this table. Otherwise it only reports the differences. */
  readonly isCopied: boolean;
  readonly source: ReadonlyMap<string, string>;
  readonly local: ReadonlyMap<string, string>;
  /** Describes the setting with this key, for a *finding*: a reason why clients cannot safely move to this cluster yet. */
  describe(key: string): Pick<Finding, 'subject' | 'message'>;
  write(changes: readonly SettingChange[]): Promise<void>;
}

export function mergeSettings(ports: MirrorPorts, table: SettingsTable): Required<Omit<Comparison, 'notes'>> {
  const { kind, isCopied, source, local } = table;
  const copied = isCopied ? ports.store.copiedSettings(ports.mirror, kind) : new Map<string, string>();
  const conflicts: Finding[] = [];
  const missing: Finding[] = [];
  const writes: SettingChange[] = [];
  /** Settings that need no write, but whose stored value is outdated. */
  const outdated: SettingChange[] = [];
  for (const key of new Set([...source.keys(), ...copied.keys()])) {
    const theirs = source.get(key);
    const ours = local.get(key);
    const stored = copied.get(key);
    const finding = (text: string): Finding => {
      const { subject, message } = table.describe(key);
      return { reason: kind, subject, message: `${message} ${text}` };
    };
    // Nothing is to be written if both sides agree, or if the source has deleted a setting that an operator has changed here.
    if (theirs === ours || (theirs === undefined && ours !== stored)) {
      if (stored !== undefined && stored !== theirs) outdated.push([key, theirs]);
    } else if (ours !== undefined && ours !== stored) {
      conflicts.push(finding(`is ${theirs} at the source, but was set to ${ours} here; make them equal`));
    } else {
      writes.push([key, theirs]);
      const state = theirs === undefined ? 'was deleted at the source, but not yet here' : 'is not copied yet';
      missing.push(finding(isCopied ? state : `is missing here, and the mirror was created without --${kind}`));
    }
  }
  const copy = async (): Promise<readonly MirrorProblem[]> => {
    if (!isCopied) return [];
    try {
      await remember(ports, kind, [...outdated, ...writes.filter(([key]) => !local.has(key))]);
      if (writes.length > 0 && ports.store.isActive(ports.mirror)) {
        await table.write(writes);
        await remember(ports, kind, writes);
      }
      return [];
    } catch (error) {
      return [{ kind: 'retrying', message: `cannot copy the ${kind}: ${messageOf(error)}` }];
    }
  };
  return { findings: [...conflicts, ...missing], copy };
}

function remember({ mirror, store }: MirrorPorts, kind: CopiedSetting['kind'], changes: readonly SettingChange[]): Promise<void> {
  const { sourceClusterId } = mirror;
  return store.updateInSteps(() => {
    if (changes.length === 0 || !store.isActive(mirror)) return [];
    const stored = store.copiedSettings(mirror, kind);
    return changes
      .filter(([key, value]) => stored.get(key) !== value)
      .map(([key, value]): Change => {
        const setting = { sourceClusterId, kind, key };
        return [keys.setting(setting), value === undefined ? null : { ...setting, value }];
      });
  });
}
