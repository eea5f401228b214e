// The screens before a session: logging in, and accepting an invitation. They keep no secret.
import { Failure } from '../api.js';
import { t } from '../format.js';
import { Problem, withCode } from '../parts/basics.js';
import { Preferences } from '../parts/preferences.js';
import { goToProvider, loginState, loginStep, startWithPassword } from '../session.js';
import { html, useLayoutEffect, useState } from '../ui.js';

/** `submit` gets the values of the inputs. What it throws replaces `notice` and `failure`. */
function Box({ title = t('login.title'), notice, failure, submit, children }) {
  const [{ busy, error = busy ? null : failure }, setState] = useState({});
  async function onSubmit(event) {
    event.preventDefault();
    if (busy) return;
    setState({ busy: true });
    setState({
      error: await submit(Object.fromEntries(new FormData(event.target))).then(
        () => null,
        (thrown) => thrown,
      ),
    });
  }
  return html`
    <main class="login">
      <form class="card" aria-busy=${busy} onSubmit=${onSubmit}>
        <img src="/console/icon.svg" alt="" />
        <h1>${title}</h1>
        ${error ? html`<${Problem} error=${error} />` : notice && html`<p class="notice warn" role="alert">${t(notice)}</p>`}
        ${children}
      </form>
      <div><${Preferences} /></div>
    </main>`;
}

const Input = ({ name, hint, ...rest }) => html`
  <label>${t(`login.${name}`)}<input name=${name} required maxlength="512" ...${rest} />${hint && html`<small>${hint}</small>`}</label>`;
const CodeInput = () => html`<${Input} name="code" inputmode="numeric" maxlength="7" autocomplete="one-time-code" />`;

/** `enter` is called when a session has started. */
export function Login({ notice, failure, logInWithToken, enter }) {
  const [usesToken, setUsesToken] = useState(false);
  const [usesPassword, setUsesPassword] = useState(false);
  const other =
    loginState.tokens &&
    html`<button type="button" class="quiet" onClick=${() => setUsesToken(!usesToken)}>${t(`login.other.${usesToken}`)}</button>`;
  if (usesToken)
    return html`
      <${Box} key="token" notice=${notice} submit=${({ token }) => logInWithToken(token.trim())}>
        <${Input} name="token" type="password" pattern=" *[!-~]+ *" autocomplete="current-password" />
        <button class="primary">${t('login')}</button>
        <p class="muted">${withCode(t('login.hint'))}</p>
        ${other}
      <//>`;
  if (loginState.oidc && !usesPassword)
    return html`
      <${Box} notice=${notice} failure=${failure} submit=${goToProvider}>
        <button class="primary" autofocus>${t('login.provider')}</button>
        ${loginState.passwords && html`<button type="button" onClick=${() => setUsesPassword(true)}>${t('login.hosted')}</button>`}
        ${other}
      <//>`;
  const submit = (values) => startWithPassword('password', { ...values, account: values.account.trim() }).then(enter);
  return html`
    <${Box} key="password" notice=${notice} failure=${!usesPassword && failure} submit=${submit}>
      <${Input} name="account" autocomplete="username" autocapitalize="off" autofocus hint=${t('login.account.hint')} pattern=${usesPassword ? '.+@.+' : undefined} />
      <${Input} name="password" type="password" autocomplete="current-password" />
      <${CodeInput} />
      <button class="primary">${t('login')}</button>
      <p class="muted">${t('login.forgotten')}</p>
      ${usesPassword ? html`<button type="button" class="quiet" onClick=${() => setUsesPassword(false)}>${t('login.other.true')}</button>` : other}
    <//>`;
}

function QrCode({ rows }) {
  const squares = rows.flatMap((row, y) => Array.from(row, (digit, x) => (digit === '1' ? `M${x} ${y}h1v1h-1z` : '')));
  const size = rows.length + 8; // scanners need a margin
  return html`<svg class="qr-code" role="img" aria-label=${t('invitation.qr_code')} viewBox="-4 -4 ${size} ${size}"><path d=${squares.join('')} /></svg>`;
}

/** `former` is a session that accepting would replace. `enter` leaves this screen. */
export function Invitation({ secret, former, enter }) {
  const [{ account, key, qr_code: rows, failure }, setState] = useState({});
  useLayoutEffect(() => void loginStep('invitation', { secret }).then(setState, (thrown) => setState({ failure: thrown })), []);
  async function submit({ password, repeated, code }) {
    if (password !== repeated) throw new Failure({ code: 'passwords_differ' });
    await startWithPassword('enrolment', { secret, password, code });
    await enter();
  }
  if (failure) return html`<${Box} failure=${failure} submit=${enter}><button>${t('invitation.leave')}</button><//>`;
  return (
    account &&
    html`
    <${Box} title=${t('invitation.title')} notice=${former && 'invitation.replaces'} submit=${submit}>
      <${Input} name="account" autocomplete="username" readonly value=${account} />
      <${Input} name="password" type="password" autocomplete="new-password" hint=${t('invitation.password')} />
      <${Input} name="repeated" type="password" autocomplete="new-password" />
      <div class="authenticator">
        <${QrCode} rows=${rows} />
        <p>${t('invitation.scan')}<br /><code translate=${false}>${key.match(/.{4}/g).join(' ')}</code></p>
      </div>
      <${CodeInput} />
      <button class="primary">${t('invitation.accept')}</button>
    <//>`
  );
}

/** For a link that is opened during a session. */
export const Switch = ({ notice, former, stay, change }) => html`
  <${Box} notice=${notice}>
    <button type="button" class="primary" onClick=${stay}>${t('login.stay', former)}</button>
    ${change && html`<button type="button" onClick=${change}>${t('login.change')}</button>`}
  <//>`;
