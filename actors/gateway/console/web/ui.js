// Preact, with templates that need no compiler. vendor/README.md explains `Value`.
import htm from './vendor/htm.js';
import { h } from './vendor/preact.js';

export const html = htm.bind((type, props, ...children) =>
  h(type, type === 'option' ? { ...props, Value: props.value } : props, ...children),
);
export { render } from './vendor/preact.js';
export { useErrorBoundary, useLayoutEffect, useMemo, useRef, useState } from './vendor/hooks.js';
