// The node masks encrypted values unless a request asks for them, which it records. Only a click sends such a request.
import { revealing } from '../api.js';
import { isMasked, t } from '../format.js';
import { useEvent } from '../live.js';
import { html, useLayoutEffect, useState } from '../ui.js';
import { Problem } from './basics.js';
import { useJob } from './query.js';

// A mask can stay the same when its value changes, so a clear value must not stay for long.
const shownMs = 60000;

const hasMask = (data) => isMasked(data) || (typeof data === 'object' && Object.values(data ?? {}).some(hasMask));

/** `load` gets the options for its request. With `hide`, the values are on the screen, and a click calls that. */
export function RevealButton({ load, onClear, hide }) {
  const { busy, error, start } = useJob();
  const show = () => busy || start(() => load({ headers: revealing() }).then(onClear));
  return html`
    <button type="button" class="quiet reveal unprinted" title=${hide ? '' : t('reveal.about')} aria-busy=${busy} onClick=${hide ?? show}>
      ${t(hide ? 'reveal.hide' : 'reveal')}
    </button>
    ${error && html`<${Problem} error=${error} />`}`;
}

/** Returns [data, button]. The data is `masked`, or after a click the result of `load`, until `masked` or `version` changes. */
export function useReveal(masked, load, version) {
  const [shown, setShown] = useState();
  const identity = hasMask(masked) && JSON.stringify([masked, version]);
  const hide = () => setShown();
  useEvent('erase', hide);
  useEvent('performed', hide);
  useLayoutEffect(() => {
    const timer = shown && setTimeout(hide, shownMs);
    return () => clearTimeout(timer);
  }, [shown]);
  const isShown = shown?.identity === identity;
  return [
    isShown ? shown.clear : masked,
    identity && html`<${RevealButton} load=${load} onClear=${(clear) => setShown({ identity, clear })} hide=${isShown ? hide : null} />`,
  ];
}
