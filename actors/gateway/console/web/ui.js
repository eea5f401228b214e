// Preact, with templates that need no compiler.
import htm from './vendor/htm.js';
import { h } from './vendor/preact.js';

export const html = htm.bind(h);
export { render } from './vendor/preact.js';
export { useErrorBoundary, useLayoutEffect, useMemo, useRef, useState } from './vendor/hooks.js';
