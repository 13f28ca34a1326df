// The schema registry's REST routes for `/config` (compatibility rules) and `/mode` (such as read-only). Each exists for the
// whole registry and for one subject.

import { actions } from '@millrace/protocol/security/actions';
import { compatibilityLevels, compatibilityPolicies, registryModes } from '../../../model/schema-registry.js';
import { objectOf, type Route } from '../route.js';
import { configOf, fieldsOf, modeOf } from './bodies.js';
import { boolean, type Endpoint, endpoint } from './endpoint.js';

interface Scope {
  readonly path: string;
  readonly name: string;
  readonly read: Endpoint['needs'];
  readonly change: Endpoint['needs'];
}

const scopes: readonly Scope[] = [
  // Every subject shows the registry's settings as its defaults, so they are no secret.
  { path: '', name: 'the registry', read: 'login-only', change: () => actions.alterClusterConfigs },
  { path: '/{subject}', name: 'a subject', read: actions.readSubject, change: actions.configureSubject },
];

const otherSettings = { compatibilityPolicy: { enum: compatibilityPolicies }, normalize: boolean };
const configShape = objectOf({ compatibilityLevel: { enum: compatibilityLevels }, ...otherSettings });
const configUpdateShape = objectOf({ compatibility: { enum: compatibilityLevels }, ...otherSettings });
const modeShape = objectOf({ mode: { enum: registryModes } });

const configRoutes = ({ path, name, read, change }: Scope): Route[] => [
  endpoint('GET', `/config${path}`, {
    summary: `Get the config of ${name}`,
    needs: read,
    query: ['defaultToGlobal'],
    returns: configShape,
    handle: (call) => call.invoke('config', call.parameters.subject, call.parameters.flag('defaultToGlobal')),
  }),
  endpoint('PUT', `/config${path}`, {
    summary: `Change the config of ${name}`,
    needs: change,
    body: configUpdateShape,
    returns: configUpdateShape,
    async handle(call) {
      const config = configOf(fieldsOf(call.request));
      await call.audited('set-registry-config', config, call.invoke('updateConfig', call.parameters.subject, config));
      const { compatibilityLevel, ...others } = config;
      return { compatibility: compatibilityLevel, ...others };
    },
  }),
  endpoint('DELETE', `/config${path}`, {
    summary: `Reset the config of ${name}`,
    needs: change,
    returns: configShape,
    handle: (call) => call.audited('reset-registry-config', {}, call.invoke('deleteConfig', call.parameters.subject)),
  }),
];

const modeRoutes = ({ path, name, read, change }: Scope): Route[] => [
  endpoint('GET', `/mode${path}`, {
    summary: `Get the mode of ${name}`,
    needs: read,
    query: ['defaultToGlobal'],
    returns: modeShape,
    handle: async (call) => ({
      mode: await call.invoke('mode', call.parameters.subject, call.parameters.flag('defaultToGlobal')),
    }),
  }),
  endpoint('PUT', `/mode${path}`, {
    summary: `Set the mode of ${name}`,
    needs: change,
    query: ['force'],
    body: modeShape,
    returns: modeShape,
    async handle(call) {
      const mode = modeOf(fieldsOf(call.request));
      const pending = call.invoke('setMode', call.parameters.subject, mode, call.parameters.flag('force'));
      await call.audited('set-registry-mode', { mode }, pending);
      return { mode };
    },
  }),
  endpoint('DELETE', `/mode${path}`, {
    summary: `Reset the mode of ${name}`,
    needs: change,
    returns: modeShape,
    handle: async (call) => ({
      mode: await call.audited('reset-registry-mode', {}, call.invoke('deleteMode', call.parameters.subject)),
    }),
  }),
];

export const registrySettingRoutes = [...scopes.flatMap(configRoutes), ...scopes.flatMap(modeRoutes)];
