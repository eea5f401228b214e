// How an account can log in at this node, for administrators. logins.cpp limits what a session can change.
import { get, sendWithProof } from '../api.js';
import { duration, t, time } from '../format.js';
import { isHosted, now, useLoad } from '../live.js';
import { loginState } from '../session.js';
import { html, useState } from '../ui.js';
import { Action } from './action.js';
import { Shell } from './admin.js';
import { Badge, Card, Loaded, Table } from './basics.js';

const pauseMs = 10000;
/** The provider knows only the node's own party. */
const usesProvider = () => loginState.oidc && !isHosted();
const minuteOf = (ms) => time(ms, { dateStyle: 'medium', timeStyle: 'short' });

const Notes = ({ of: x }) => html`
  <span class="badges">
    ${x.stale && html`<${Badge} tone="warn">${t('credential.stale')}<//>`}
    ${x.locked_until_ms && html`<${Badge} tone="bad">${t('credential.locked', { time: minuteOf(x.locked_until_ms) })}<//>`}
    ${x.expires_ms && html`<${Badge}>${t('credential.expires', { time: minuteOf(x.expires_ms) })}<//>`}
    ${x.invited_by && html`<${Badge}>${t('credential.invited_by', x)}<//>`}
  </span>`;

export function Credentials({ of: account }) {
  const loaded = useLoad(async () => (await get('/v1/credentials')).filter((x) => x.account === account.account), undefined, pauseMs);
  const [link, setLink] = useState();
  const request = (method, resource) => async () => {
    const { path } = await (await sendWithProof(method, `/v1/accounts/${account.name}/${resource}`)).json();
    setLink(path && location.origin + path);
    loaded.retry();
  };
  return html`
    <${Card} title=${t('credentials')} actions=${
      !account.admin &&
      html`
      <${Action} label=${t('credentials.reset')} about=${t(`credentials.reset.${usesProvider()}`, account)} request=${request('DELETE', 'login')} />
      ${
        !usesProvider() &&
        account.active &&
        html`
        <${Action} primary label=${t('credentials.invite')} about=${t('credentials.invite.about', account)} request=${request('POST', 'invitation')} />`
      }`
    }>
      ${link && html`<div class="change commands"><p>${t('credentials.link', account)}</p><${Shell} line=${link} /></div>`}
      <${Loaded} from=${loaded}>${(all) =>
        all.length === 0
          ? html`<p class="padded muted">${t(`credentials.none.${usesProvider()}`)}</p>`
          : html`
        <${Table} rows=${all} columns=${[
          [t('credential.kind'), (x) => t(`credential.${x.kind}`)],
          [t('credential.age'), (x) => duration(now() - x.created_ms)],
          [t('credential.used'), (x) => (x.last_used_ms ? minuteOf(x.last_used_ms) : t('credential.never'))],
          [t('credential.notes'), (x) => html`<${Notes} of=${x} />`, 'wrapped'],
        ]} />`}
      <//>
    <//>`;
}
