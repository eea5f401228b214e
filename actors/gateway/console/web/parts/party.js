// A party or an account with its display name. Anyone can choose any display name, so it only
// follows the real name, in a frame that it cannot leave.
import { get } from '../api.js';
import { useEvent, useLive } from '../live.js';
import { html, useLayoutEffect, useState } from '../ui.js';

// One screen can name hundreds of parties and accounts, so they share their requests.
const keepMs = 30000;
const responses = new Map();
for (const name of ['performed', 'erase']) addEventListener(name, () => responses.clear());

/** A recent response of `path`; undefined until it is there, or if the request has failed. */
function useRecent(path) {
  const [response, setResponse] = useState();
  function load() {
    if (!path) return;
    if (!(responses.get(path)?.until > Date.now())) responses.set(path, { until: Date.now() + keepMs, body: get(path).catch(() => {}) });
    responses.get(path).body.then(setResponse);
  }
  useLayoutEffect(load, [path]);
  useEvent('performed', load);
  useEvent('erase', load);
  return response;
}

/** All parties that have not left, with and without a node, sorted by name. */
export const presentIn = ({ parties }) =>
  parties.filter((x) => x.state !== 'left').sort((a, b) => a.party.localeCompare(b.party, 'en', { numeric: true }));
export const loadParties = async () => presentIn(await get('/v1/parties'));

export const DisplayName = ({ text }) => text && html` <bdi class="display-name" translate=${false} title=${text}>${text}</bdi>`;

export function PartyName({ name }) {
  const { mesh } = useLive();
  const node = mesh?.nodes.find((x) => x.node === name);
  const all = useRecent(mesh && !node && '/v1/parties');
  return html`${name}<${DisplayName} text=${(node ?? all?.parties.find((x) => x.party === name))?.display_name} />`;
}

/** `name` is account@party. */
export function AccountName({ name }) {
  const accounts = useRecent(`/v1/accounts?party=${encodeURIComponent(name.split('@')[1])}`);
  return html`${name}<${DisplayName} text=${accounts?.find((x) => x.account === name)?.display_name} />`;
}
