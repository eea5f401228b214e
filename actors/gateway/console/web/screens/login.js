// Exchanges a token for a session. The page does not keep the token.
import { t } from '../format.js';
import { withCode } from '../parts/basics.js';
import { Preferences } from '../parts/preferences.js';
import { html } from '../ui.js';

const Box = ({ notice, onSubmit, children }) => html`
  <main class="login">
    <form class="card" onSubmit=${onSubmit}>
      <img src="/console/icon.svg" alt="" />
      <h1>${t('login.title')}</h1>
      ${notice && html`<p class="notice warn" role="alert">${t(notice)}</p>`}
      ${children}
    </form>
    <div><${Preferences} /></div>
  </main>`;

export function Login({ notice, logIn }) {
  const submit = (event) => {
    event.preventDefault();
    logIn(event.target.elements.token.value.trim());
  };
  return html`
    <${Box} notice=${notice} onSubmit=${submit}>
      <label>
        ${t('login.token')}
        <input name="token" type="password" pattern=" *[!-~]+ *" autocomplete="current-password" required autofocus />
      </label>
      <button class="primary">${t('login')}</button>
      <p class="muted">${withCode(t('login.hint'))}</p>
    <//>`;
}

/** For a link that is opened during a session. */
export const Switch = ({ notice, former, stay, change }) => html`
  <${Box} notice=${notice}>
    <button type="button" class="primary" onClick=${stay}>${t('login.stay', former)}</button>
    ${change && html`<button type="button" onClick=${change}>${t('login.change')}</button>`}
  <//>`;
