import {
  type DescribedGroupConfig,
  defaultGroupConfigSettings,
  describeGroupConfigs,
  effectiveGroupConfig,
  type GroupConfig,
  type GroupConfigSettings,
  type GroupConfigs,
} from './group-config.js';

/** The new configs of each group whose configs have changed. They are empty if all were removed. */
export type GroupConfigChanges = readonly { readonly groupId: string; readonly configs: GroupConfigs }[];

/** One thread's copy of the cluster's group configs, combined with the node's settings. */
export class GroupConfigTable {
  readonly #settings: GroupConfigSettings;
  readonly #defaults: GroupConfig;
  readonly #groups = new Map<string, { readonly configs: GroupConfigs; readonly effective: GroupConfig }>();

  constructor(settings = defaultGroupConfigSettings) {
    this.#settings = settings;
    this.#defaults = effectiveGroupConfig({}, settings);
  }

  apply(changes: GroupConfigChanges): void {
    for (const { groupId, configs } of changes) {
      if (Object.keys(configs).length === 0) this.#groups.delete(groupId);
      else this.#groups.set(groupId, { configs, effective: effectiveGroupConfig(configs, this.#settings) });
    }
  }

  effective(groupId: string): GroupConfig {
    return this.#groups.get(groupId)?.effective ?? this.#defaults;
  }

  describe(groupId: string): readonly DescribedGroupConfig[] {
    return describeGroupConfigs(this.#groups.get(groupId)?.configs ?? {}, this.#settings);
  }

  /** The groups that have at least one config. */
  groupIds(): Iterable<string> {
    return this.#groups.keys();
  }
}
