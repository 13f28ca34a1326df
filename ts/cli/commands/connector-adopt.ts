import { actionCommand } from '../connect/control.js';

export const command = actionCommand(
  'adopt',
  "Become a connector's owner, so that it runs with your permissions",
  'you now own connector',
);
