// Exchanges a token for a session. The page does not keep the token.
import { t } from '../format.js';
import { withCode } from '../parts/basics.js';
import { Preferences } from '../parts/preferences.js';
import { html } from '../ui.js';

export function Login({ notice, logIn }) {
  const submit = (event) => {
    event.preventDefault();
    logIn(event.target.elements.token.value.trim());
  };
  return html`
    <main class="login">
      <form class="card" onSubmit=${submit}>
        <img src="/console/icon.svg" alt="" />
        <h1>${t('login.title')}</h1>
        ${notice && html`<p class="notice warn" role="alert">${t(notice)}</p>`}
        <label>
          ${t('login.token')}
          <input name="token" type="password" pattern=" *[!-~]+ *" autocomplete="current-password" required autofocus />
        </label>
        <button class="primary">${t('login')}</button>
        <p class="muted">${withCode(t('login.hint'))}</p>
      </form>
      <div><${Preferences} /></div>
    </main>`;
}
