// What the screens for administrators share.
import { list, number, size, t } from '../format.js';
import { isGuest, live } from '../live.js';
import { to } from '../routes.js';
import { html } from '../ui.js';
import { Action } from './action.js';
import { Page, Tabs, withCode } from './basics.js';
import { Icon } from './icons.js';

/** `mesh` is the response of /v1/nodes. */
export const isVoter = (mesh, name) => mesh.nodes.some((x) => x.node === name && x.voter);

export { Name } from './values.js';
export const Warning = ({ children }) => html`<div class="notice warn"><${Icon} name="warn" /><div class="grow">${children}</div></div>`;
export const Shell = ({ line }) => html`<pre tabindex="0" translate=${false}>${line}</pre>`;
/** A `tally` command that goes to this node. */
export const atThisNode = (words) => `tally ${words} --url '${location.origin}'`;

/** Says why a screen has no buttons for the contracts `mesh` and `settlement`. */
export const MustSign = () =>
  live.session.must_sign && html`<p class="notice plain"><span>${withCode(t('party.must_sign', live.session))}</span></p>`;

/** Of an account, or of a hosted party. */
export const limitsOf = (x) =>
  list(
    [
      x.bytes_per_day && t('account.bytes', { size: size(x.bytes_per_day) }),
      x.gas_per_second && t('account.gas', { n: number(x.gas_per_second) }),
    ].filter(Boolean),
  ) || html`<span class="muted">${t('account.none')}</span>`;

/** For an account of the own party, or without `account` for the party. */
export function SetDisplayName({ account, present = '' }) {
  const Form = ({ values, set }) => html`
    <label>
      ${t('display_name')}
      <input name="display_name" maxlength="64" autocomplete="off" value=${values.text ?? present} onInput=${(event) => set('text', event.target.value)} />
    </label>`;
  return html`
    <${Action} label=${t('display_name.set')} about=${t('display_name.about')} call="mesh.set_display_name" signed=${isGuest()} Form=${Form}
      args=${({ text = present }) => (text.trim() === present ? null : { name: account, display_name: text.trim() || undefined })} />`;
}

export const AdminPage = ({ tab, actions, children }) => html`
  <${Page} title=${t(tab)} about=${t(`${tab}.about`, live.session)} actions=${actions}>
    <${Tabs} of=${['proposals', 'accounts', 'syncs'].map((each) => [to([each]), t(each), each === tab])} />
    ${children}
  <//>`;
