// The routes of Kafka Connect's REST API under /connector-plugins: they list the worker's plugins, describe a plugin's settings,
// and validate a configuration without storing it.

import { version } from '@millrace/client';
import { type Field, field } from '../api/config.js';
import { sinkSettings } from '../config/common-settings.js';
import type { ConfigReader, DeclaredSetting } from '../config/config-reader.js';
import type { Plugin, PluginOf, Plugins } from '../config/plugins.js';
import type { PluginSummary } from '../control/status.js';
import { RequestError } from '../errors.js';
import type { WorkerContext } from '../tasks/context.js';
import { validateAs, withStoredSecrets } from './connectors.js';
import { configIn, ok, type Route, route } from './router.js';

const unknownSetting: DeclaredSetting = {
  field: field.optional(field.string('Not a setting of this connector.')),
  group: 'Common',
};

export function pluginRoutes(worker: WorkerContext): readonly Route[] {
  const { plugins } = worker;
  const requirePlugin = (name: string) => {
    const plugin = plugins.find(name);
    if (plugin === undefined)
      throw new RequestError(404, `this worker has no plugin named ${name}; GET /connector-plugins lists them`);
    return plugin;
  };
  return [
    route('GET', '/connector-plugins', ({ query }) => {
      const listed = query.get('connectorsOnly') === 'false' ? plugins.all : plugins.all.filter(isConnector);
      return ok(
        listed.map((plugin) => ({
          class: plugin.name,
          type: plugin.kind,
          version: 'version' in plugin ? plugin.version : version,
        })),
      );
    }),
    route('GET', '/connector-plugins/:name/config', ({ name }) => {
      const settings = Object.entries(requirePlugin(name).config);
      return ok(
        settings.map(([setting, declared], order) => definitionOf(setting, { field: declared, group: 'Connector' }, order)),
      );
    }),
    route(
      'PUT',
      '/connector-plugins/:name/config/validate',
      async (request) => {
        const { name, body, audit } = request;
        const given = configIn(body);
        const connector = given['name'] ?? 'unnamed';
        audit.connector = connector;
        const config = { 'connector.class': name, ...withStoredSecrets(worker, request, given, worker.configs.get(connector)) };
        if (plugins.find(config['connector.class']) !== requirePlugin(name))
          throw new RequestError(400, `connector.class does not match the plugin ${name} in the path`);
        return ok(validationOf(name, (await validateAs(worker, request, connector, config)).reader));
      },
      'validate-connector',
    ),
  ];
}

export function pluginSummaries(plugins: Plugins): readonly PluginSummary[] {
  return plugins.all.filter(isConnector).map(({ name, kind, description, config }) => ({
    name,
    type: kind,
    description,
    settings: Object.entries<Field<unknown>>({ ...(kind === 'sink' && sinkSettings), ...config }).map(([setting, declared]) => ({
      name: setting,
      description: declared.description,
      isRequired: declared.isRequired,
      isSecret: declared.type === 'PASSWORD',
      default: defaultText(declared),
    })),
  }));
}

function isConnector(plugin: Plugin): plugin is PluginOf<'source' | 'sink'> {
  return plugin.kind === 'source' || plugin.kind === 'sink';
}

function defaultText(declared: Field<unknown>): string | null {
  return declared.default === undefined || declared.type === 'PASSWORD' ? null : String(declared.default);
}

function definitionOf(name: string, { field: declared, group }: DeclaredSetting, order: number) {
  return {
    name,
    type: declared.type,
    required: declared.isRequired,
    default_value: defaultText(declared),
    importance: declared.isRequired ? 'HIGH' : 'MEDIUM',
    documentation: declared.description,
    group,
    width: 'NONE',
    display_name: name,
    dependents: [],
    order,
  };
}

function validationOf(pluginName: string, { declared, errors, shown }: ConfigReader) {
  const names = new Set([...declared.keys(), ...errors.map(({ name }) => name)]);
  const configs = [...names].map((name, order) => {
    const setting = declared.get(name) ?? unknownSetting;
    const messages = errors.filter((error) => error.name === name).map(({ message }) => message);
    return {
      definition: definitionOf(name, setting, order),
      value: {
        name,
        value: shown[name] ?? defaultText(setting.field),
        recommended_values: setting.field.choices,
        errors: messages,
        visible: true,
      },
    };
  });
  return {
    name: pluginName,
    error_count: errors.length,
    groups: [...new Set(configs.map(({ definition }) => definition.group))],
    configs,
  };
}
