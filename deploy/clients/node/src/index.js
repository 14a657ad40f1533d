export { Engine } from './engine.js';
export { ClientError } from './errors.js';
export { Gateway } from './gateway.js';
export { limitFloods } from './limits.js';
