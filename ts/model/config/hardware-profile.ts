// Hardware profiles: recommended broker settings for a class of machine or for one measured machine.
// hardware-profiles/schema.json is generated from this file.

import { isObject } from '@millrace/common/json';
import { nearest } from '@millrace/common/nearest';
import { failed, ok, type Result } from '@millrace/common/result';
import type { BrokerSettingName } from './broker-config.js';
import { readBrokerConfig } from './broker-config-reader.js';

/** The settings that depend only on the hardware. The broker treats them the same whichever source they come from. */
export const profileSettings = [
  'shards',
  'cores',
  'memory',
  'journal',
  'journal-writes-max',
  'journal-write-size-min',
  'segment-writes-max',
  'segment-preallocate-max',
  'io',
  'socket.receive.buffer.bytes',
  'socket.send.buffer.bytes',
] as const satisfies readonly BrokerSettingName[];

export type ProfileSetting = (typeof profileSettings)[number];
export type ProfileSettings = Readonly<Partial<Record<ProfileSetting, string | number>>>;

export interface HardwareProfile {
  readonly name: string;
  /** Free text that says which machines the profile is for and where its values come from. */
  readonly about: string;
  /** Whether the profile was measured on this class of machine. An unverified profile is only a starting point. */
  readonly isVerified: boolean;
  readonly settings: ProfileSettings;
  /** Human-readable rationale for each setting, and for leaving other settings at their defaults. */
  readonly reasons?: Readonly<Record<string, unknown>>;
  /**
   * The raw measurements. They are read by operators, by the benchmarks, and at startup to check that the machine has not
   * changed.
   */
  readonly measured?: Readonly<Record<string, unknown>>;
}

const fields: readonly string[] = ['$schema', 'name', 'about', 'isVerified', 'settings', 'reasons', 'measured'];
const known: ReadonlySet<string> = new Set(profileSettings);

/** Validates a parsed profile and returns it, or an error message. `source` is the file name to use in messages. */
export function readProfile(source: string, content: unknown): Result<HardwareProfile, string> {
  if (!isObject(content)) return failed(`${source} is not a hardware profile: it must contain a single JSON object`);
  const { name, about, isVerified, settings, reasons, measured } = content;
  const unknownKey = Object.keys(content).find((field) => !fields.includes(field));
  if (unknownKey !== undefined) return failed(`"${unknownKey}" in ${source} is not a hardware profile field`);
  if (typeof name !== 'string' || typeof about !== 'string' || typeof isVerified !== 'boolean' || !isObject(settings))
    return failed(`${source} must have the fields name, about, isVerified and settings`);
  if (!isAbsentOrObject(measured)) return failed(`"measured" in ${source} must be an object`);
  if (!isAbsentOrObject(reasons)) return failed(`"reasons" in ${source} must be an object`);
  const checked = checkSettings(source, settings);
  if (!checked.ok) return checked;
  return ok({ name, about, isVerified, settings: checked.value, ...(reasons && { reasons }), ...(measured && { measured }) });
}

/** Allows only performance settings. A profile must not change behavior such as listen addresses or retention. */
function checkSettings(source: string, settings: Readonly<Record<string, unknown>>): Result<ProfileSettings, string> {
  const unknownKey = Object.keys(settings).find((name) => !known.has(name));
  if (unknownKey !== undefined) {
    const closest = nearest(unknownKey, profileSettings);
    const hint = closest === undefined ? '' : `; did you mean "${closest}"?`;
    return failed(`"${unknownKey}" in ${source} cannot be set by a hardware profile${hint}`);
  }
  const profile = { name: source, settings: settings as ProfileSettings };
  const config = readBrokerConfig({ profile });
  return config.ok ? ok(profile.settings) : config;
}

function isAbsentOrObject(value: unknown): value is Readonly<Record<string, unknown>> | undefined {
  return value === undefined || isObject(value);
}
