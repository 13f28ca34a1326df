import type { ProfileSetting } from '../../model/config/hardware-profile.js';

/** A setting chosen by the tuner, with a one-line reason. */
export interface Choice {
  readonly setting: ProfileSetting;
  /** Absent if the node's default is at least as good on this machine. */
  readonly value?: string | number;
  readonly reason: string;
}

/** The ratio beyond which a difference counts as significant. Smaller differences are noise, and the default is kept. */
export const significanceRatio = 0.75;
