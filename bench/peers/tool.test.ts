import { expect, test } from 'vitest';
import { runTool, toolVersion } from './tool.js';

test('returns the version of a tool, or that it is not installed', () => {
  expect(toolVersion(process.execPath, '--version')).toEqual({ value: process.versions.node });
  expect(toolVersion('no-such-tool', '--version')).toEqual({ unavailable: 'no-such-tool is not installed' });
});

test('reports the last output line of a failed tool', () => {
  const failing = ['-e', 'console.error("first"); console.error("last"); process.exit(1)'];
  expect(runTool(process.execPath, failing, { secondsMax: 10 })).toContain('last');
  expect(runTool(process.execPath, ['-e', ''], { secondsMax: 10 })).toBeUndefined();
});
