// A node or an account with its display name. Anyone can choose any display name, so it only
// follows the real name, in a frame that it cannot leave.
import { get } from '../api.js';
import { useEvent, useLive } from '../live.js';
import { html, useLayoutEffect, useState } from '../ui.js';

const keepMs = 30000;
const accountsByNode = new Map();
for (const name of ['performed', 'erase']) addEventListener(name, () => accountsByNode.clear());

function accountsOf(node) {
  if (!(accountsByNode.get(node)?.until > Date.now())) {
    accountsByNode.set(node, { until: Date.now() + keepMs, all: get('/v1/accounts', { node }).catch(() => []) });
  }
  return accountsByNode.get(node).all;
}

export const DisplayName = ({ text }) => text && html` <bdi class="display-name" translate=${false} title=${text}>${text}</bdi>`;

export const NodeName = ({ name }) => html`${name}<${DisplayName} text=${useLive().mesh?.nodes.find((x) => x.node === name)?.display_name} />`;

/** `name` is account@node. */
export function AccountName({ name }) {
  const [accounts, setAccounts] = useState([]);
  const load = () => void accountsOf(name.split('@')[1]).then(setAccounts);
  useLayoutEffect(load, [name]);
  useEvent('performed', load);
  useEvent('erase', load);
  return html`${name}<${DisplayName} text=${accounts.find((x) => x.account === name)?.display_name} />`;
}
