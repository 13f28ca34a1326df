import type { Logger } from 'pino';
import type { BrokerConfig } from '../model/config/broker-config.js';
import { defaultConnectionsMax, defaultConnectionsMin } from '../model/config/connection-config.js';
import type { LogLevel } from '../model/config/log-level.js';
import {
  type ClusterNodeConfigs,
  currentSetting,
  type DynamicSettingName,
  dynamicValue,
  nodeConfigNames,
} from '../model/config/node-configs.js';
import { setCleanerIoRate } from '../native/cleaning.js';
import type { BindingConnectionLimiter } from '../native/generated/addon.js';
import { memoryOf } from './threads/thread-plan.js';

export interface DynamicSettingsPorts {
  readonly log: Logger;
  readonly connectionLimiter: BindingConnectionLimiter;
  setLogLevel(level: LogLevel): void;
}

/**
 * The dynamic configs of this node, on the cluster thread. It logs each change, and passes it to the parts that keep a copy of
 * a value. The authorizers and the services read theirs from the cluster view.
 */
export class DynamicSettings {
  readonly #config: BrokerConfig;
  readonly #ports: DynamicSettingsPorts;
  #nodeConfigs: ClusterNodeConfigs = new Map();

  constructor(config: BrokerConfig, ports: DynamicSettingsPorts) {
    this.#config = config;
    this.#ports = ports;
    this.#applyCleanerRate();
    this.#applyConnectionLimits();
  }

  current<Name extends DynamicSettingName>(name: Name): BrokerConfig[Name] {
    return currentSetting(this.#config, { nodeConfigs: this.#nodeConfigs }, name);
  }

  apply(nodeConfigs: ClusterNodeConfigs): void {
    const before = this.#nodeConfigs;
    this.#nodeConfigs = nodeConfigs;
    for (const name of nodeConfigNames) {
      const [from, to] = [before, nodeConfigs].map((configs) => dynamicValue(configs, this.#config['node-id'], name));
      if (from === to) continue;
      const text = to === undefined ? 'a setting has its static value again' : 'a setting was set at run time';
      this.#ports.log.info({ setting: name, from, to }, text);
      if (name === 'log-level') this.#ports.setLogLevel(this.current(name));
      if (name === 'log.cleaner.io.max.bytes.per.second') this.#applyCleanerRate();
      if (name === 'connections-max' || name === 'connections-per-address-max') this.#applyConnectionLimits();
    }
  }

  #applyCleanerRate(): void {
    setCleanerIoRate(this.current('log.cleaner.io.max.bytes.per.second'));
  }

  #applyConnectionLimits(): void {
    const { connectionLimiter, log } = this.#ports;
    const countMax = this.current('connections-max');
    connectionLimiter.setLimits(
      countMax ?? defaultConnectionsMax(memoryOf(this.#config)),
      this.current('connections-per-address-max'),
    );
    if (connectionLimiter.countMax < (countMax ?? defaultConnectionsMin))
      log.warn(
        { connectionsMax: connectionLimiter.countMax },
        'the open file limit is too low for connections-max; raise LimitNOFILE (systemd) or ulimit -n',
      );
  }
}
