import { actionCommand } from '../connect/control.js';

export const command = actionCommand('delete', 'Delete a connector, and keep its offsets and topics', 'deleted connector');
