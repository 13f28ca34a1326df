import { expect, test } from 'vitest';
import { lockHolder } from '../../../ts/native/lock-holder.js';
import { newDirectory, removeDirectoriesAfterwards } from '../../support/directory.js';
import { openDirectory } from '../../support/store.js';

removeDirectoriesAfterwards();

test('reports the lock holder only while the directory is open', async () => {
  const data = await newDirectory();
  expect(lockHolder(data)).toBeUndefined();
  const directory = openDirectory(data);
  expect(lockHolder(data)).toBe(process.pid);
  directory.close();
  expect(lockHolder(data)).toBeUndefined();
});
