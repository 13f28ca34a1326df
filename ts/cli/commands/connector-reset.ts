import { actionCommand } from '../connect/control.js';

export const command = actionCommand(
  'reset',
  "Delete a stopped connector's offsets, so that it starts from the beginning",
  'deleted the offsets of connector',
);
